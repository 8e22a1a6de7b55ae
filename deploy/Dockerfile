# Builds a program of package service, and the raftctl of the same version of the library.
# From the root of your module: docker build -f deploy/Dockerfile --build-arg MAIN=./cmd/queue -t queue:1 .
FROM golang:1.27 AS build
ARG MAIN=.
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# The image has no time zones of its own.
RUN CGO_ENABLED=0 go build -trimpath -tags timetzdata -o /out/service $MAIN
# -mod=mod adds what only raftctl needs.
RUN CGO_ENABLED=0 go build -trimpath -mod=mod -o /out/raftctl github.com/jraft-go/jraft/cmd/raftctl

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/ /bin/
ENV PATH=/bin
USER 65532:65532
ENTRYPOINT ["/bin/service"]

# From the root of the module: docker build -t kv:1 -f examples/kv/Dockerfile .
# In a copy that is a module of its own: docker build -t kv:1 .
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN if [ -d examples/kv ]; then cd examples/kv; fi && CGO_ENABLED=0 go build -trimpath -o /kv .

FROM gcr.io/distroless/static:nonroot
COPY --from=build /kv /kv
ENTRYPOINT ["/kv"]

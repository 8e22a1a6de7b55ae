package grpctransport_test

import (
	"log"

	"google.golang.org/grpc"

	"github.com/jraft-go/jraft/transport/grpctransport"
)

func ExampleWithTLSFiles() {
	// readme:begin
	t, err := grpctransport.Listen("10.0.0.1:7000",
		grpctransport.WithTLSFiles("tls/n1/tls.crt", "tls/n1/tls.key", "tls/n1/ca.crt"))
	// readme:end
	if err != nil {
		log.Fatal(err)
	}
	defer t.Close()
}

// One port serves Raft and the application. The application's clients have certificates of their own authority.
func ExampleServerCredentials() {
	creds, err := grpctransport.ServerCredentials("tls/clients.crt")
	if err != nil {
		log.Fatal(err)
	}
	options := grpctransport.ServerOptions(grpctransport.DefaultMaxMessageBytes)
	server := grpc.NewServer(append(options, grpc.Creds(creds))...)
	defer server.Stop()
	// Register the application's services here.

	t, err := grpctransport.Listen("10.0.0.1:7000", grpctransport.WithServer(server),
		grpctransport.WithTLSFiles("tls/n1/tls.crt", "tls/n1/tls.key", "tls/n1/ca.crt"))
	if err != nil {
		log.Fatal(err)
	}
	defer t.Close()
}

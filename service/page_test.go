package service

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPageLearnsTheNameOfTheService(t *testing.T) {
	t.Parallel()
	c := onLoopback(t, "--cluster=east")
	c.Name = "job queue"
	url, _ := runBank(t, c)
	response, err := http.Get(url + "/raft/status")
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, "job%20queue", response.Header.Get(nameHeader))
}

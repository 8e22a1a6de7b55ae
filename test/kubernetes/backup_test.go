package kubernetes

import (
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"
)

// nodeIP is the address that kube.sh gives to its node.
const nodeIP = "10.244.0.1"

// restoreBackups deletes all volumes of the members, and restores the service from a scheduled backup. Then it restores
// that backup's copy in the object store, and a backup that was taken by hand.
func (r *release) restoreBackups() {
	bucket := r.startObjectStore()
	r.apply(`backup: {schedule: "* * * * *", keep: 10, ` +
		`rclone: {destination: "store:bucket/queue", envSecret: queue-rclone, image: "rclone:1"}}`)
	r.follow("kubectl exec queue-0 -- raftctl backup - >~/queue.backup")
	r.awaitOutput("kubectl get cronjob queue-backup -o jsonpath={.status.lastSuccessfulTime}", `^\d`)
	copies, err := os.ReadDir(filepath.Join(bucket, r.name))
	require.NoError(r, err)
	require.NotEmpty(r, copies)
	file, backedUp := copies[0].Name(), maps.Clone(r.load.ids)

	r.loseAllVolumes()
	r.follow("kubectl exec queue-0 -- raftctl bootstrap")
	r.follow(rolloutStatus)

	shell := "set -a; . ./rclone.env\n" + regexp.MustCompile(`(?s)restore\(\) \{.*?\n\}\n`).FindString(r.manual)
	r.refuse(shell+"restore /backups", file)
	commands := []string{"restore /backups/FILE --hold=false --yes", restoreFromFile}
	if len(r.load.queues) == 1 {
		commands = append(commands,
			"rclone cat store:bucket/queue/FILE | kubectl exec -i queue-0 -- raftctl restore - --hold=false --yes")
	}
	for _, command := range commands {
		require.True(r, strings.Contains(r.manual, command), "the manual lacks: %s", command)
		r.run(shell + strings.Replace(command, "FILE", file, 1))
		// Each check adds a job to every queue, which the next restore must remove.
		r.load.ids = maps.Clone(backedUp)
		r.load.check()
		r.Log("restored:", command)
	}
}

// startObjectStore serves S3 on the node, and returns the directory of its bucket. The settings for rclone are in the
// file rclone.env and in the Secret queue-rclone.
func (r *release) startObjectStore() (bucket string) {
	bucket = filepath.Join(r.TempDir(), "bucket")
	require.NoError(r, os.Mkdir(bucket, 0o700))
	free, err := net.Listen("tcp", nodeIP+":0")
	require.NoError(r, err)
	require.NoError(r, free.Close())
	addr := free.Addr().String()
	server := exec.CommandContext(r.Context(), "rclone", "serve", "s3", filepath.Dir(bucket),
		"--addr", addr, "--auth-key", "user,secret")
	require.NoError(r, server.Start())
	r.Cleanup(func() { _ = server.Wait() })

	r.run(`printf 'RCLONE_CONFIG_STORE_%s\n' TYPE=s3 PROVIDER=Rclone ACCESS_KEY_ID=user SECRET_ACCESS_KEY=secret ` +
		"ENDPOINT=http://" + addr + " >rclone.env")
	r.run("kubectl create secret generic queue-rclone --from-env-file=rclone.env")
	return bucket
}

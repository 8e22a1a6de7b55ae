package kubernetes

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestRepairs breaks a release in several ways, and repairs it with nothing but the manual's Helm commands.
func TestRepairs(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"3", "4"} {
		t.Run("helm"+version, func(t *testing.T) {
			r := newRelease(t, "queue")
			r.helm3 = version == "3"
			require.Regexp(t, "^v?"+version, r.run("helm version --short"))
			r.createOwnCertificate()
			r.repairFirstInstallation()
			r.repairAllPods()
			r.repairOnePod()
			r.repairMemoryLimit()
			r.loaded("kubectl scale, and a rollback", 3, func() {
				r.run("kubectl scale statefulset queue --replicas=4")
				r.awaitPods(4)
				r.rollBack()
			})
			r.changeAuthority()
		})
	}
}

func (r *release) repairFirstInstallation() {
	r.set("image: queue:missing", "imagePullPolicy: Never", `backup: {schedule: "@yearly"}`)
	r.refuse(upgrade+" --wait --timeout=10s", "deadline")
	r.awaitOutput("kubectl get pods "+pods, "(?s)(ErrImageNeverPull.*){3}")
	r.apply("image: queue:1")
	r.startLoad([]string{""})
}

func (r *release) repairAllPods() {
	// The rollback must also turn the backups on again, whose volume has stayed.
	r.set("backup: {}")
	r.breakAllPods("image: queue:crash")
	r.step("all pods crash, and the rollback", func() {
		r.rollBack()
		r.awaitPods(3)
		r.connect()
	})
	r.checkRoutineUpgrade("queue:1")
}

func (r *release) repairOnePod() {
	r.run("kubectl set image pod/queue-0 service=queue:crash")
	r.awaitCrash("queue-0")
	r.loaded("one pod is broken, and an upgrade", 3, func() {
		// Helm records this upgrade as failed, although its rollout goes on.
		r.set("image: queue:2")
		r.refuse(upgrade+" --wait --timeout=5s", "UPGRADE FAILED")
	})
	r.checkRoutineUpgrade("queue:2")
}

func (r *release) repairMemoryLimit() {
	r.breakAllPods("resources: {requests: {cpu: 50m, memory: 4Mi}, limits: {memory: 4Mi}}")
	r.step("all pods lack memory, and an upgrade", func() {
		r.apply("resources: {requests: {cpu: 50m}, limits: {memory: 256Mi}}")
		r.awaitPods(3)
		r.connect()
	})
	r.checkRoutineUpgrade("queue:2")
}

// breakAllPods gives every pod a bad value, like a release that fails only after its rollout.
func (r *release) breakAllPods(value string) {
	r.apply(value)
	r.awaitOutput("kubectl get pod queue-2 -o jsonpath={.metadata.deletionTimestamp}{..ready}", "^[^t]")
	r.run("kubectl delete pods " + pods + " --grace-period=1")
	r.awaitCrash("queue-0", "queue-1", "queue-2")
}

// checkRoutineUpgrade checks that an upgrade without any edit keeps the pods and their image.
func (r *release) checkRoutineUpgrade(image string) {
	const list = "kubectl get pods " + pods + " -o jsonpath={.items[*].metadata.uid}"
	before := r.run(list)
	r.apply()
	require.Equal(r, image, r.run("kubectl get statefulset queue -o jsonpath={.spec..image}"))
	r.awaitPods(3)
	require.Equal(r, before, r.run(list))
	r.load.check()
}

func (r *release) changeAuthority() {
	const distrust = "would not trust each other"
	r.refuse(upgrade+" --set tlsSecret=own-tls", distrust)
	r.run(printAuthorities + " >both.crt")
	r.follow("kubectl create secret generic queue-trust --from-file=ca.crt=both.crt")
	r.refuse(upgrade+" --set tlsSecret=own-tls,caSecret=queue-trust", distrust)
	r.loaded("another authority", 3, func() {
		r.apply("caSecret: queue-trust")
		r.awaitPods(3)
		r.apply("tlsSecret: own-tls")
		r.rollBack()
		r.apply("tlsSecret: own-tls")
		r.awaitPods(3)
		r.apply(`caSecret: ""`)
	})
	require.Equal(r, ownSerial, r.certificate(r.ip+":443"))
}

const ownSerial = "7"

// createOwnCertificate creates the Secret own-tls from a new authority, with the names that values.yaml asks for.
func (r *release) createOwnCertificate() {
	const request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30"
	r.run(request + " -subj /CN=authority -keyout ca.key -out ca.crt")
	r.run(request + " -subj /CN=queue -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key -set_serial " + ownSerial +
		" -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth,clientAuth" +
		fmt.Sprintf(" -addext 'subjectAltName=DNS:*.queue-members.%[1]s.svc,DNS:queue.%[1]s.svc'", r.namespace))
	r.run("kubectl create secret generic own-tls --from-file=tls.crt,tls.key,ca.crt")
}

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/locksidecar/locksidecar/e2e/journal"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// In the Deployment "shared", one container acquires the lock, and the other works and releases it.
// The first exits as soon as it is told to. The second sends the GET that the changelog asks for.
const (
	acquireTurns = `trap 'echo "$(date +%s%N) end - 0 $HOSTNAME.2" >"/journal/$HOSTNAME.2.log"; exit 0' TERM
		while :; do
			while [ -e /shared/grant ]; do sleep 0.3; done
			curl -fsS -H 'Accept: text/plain' -d wait=10s -o /shared/new "$LOCKSIDECAR_URL/locks/work" || { sleep 1; continue; }
			mv /shared/new /shared/grant
		done`

	useTurns = `trap 'exit 0' TERM
		lock=$LOCKSIDECAR_URL/locks/work
		while :; do
			until [ -e /shared/grant ]; do sleep 0.3; done
			. /shared/grant
			curl -fsS -o /dev/null "$lock" && LOCK_FENCING_TOKEN=$fencing_token sh -c "$1"
			curl -fsS -X DELETE "$lock"
			mv /shared/grant /shared/used
		done`

	sharedUntil = "until-shared"
)

// startProductionWorkers adds the pods whose treatment has changed. "late" has two containers and
// names one, as the old guide says. "exec" uses the binary that comes with the old hook.
func (u upgrader) startProductionWorkers() {
	home := u.inNamespace(u.home)
	home.deployTurns("worker", curlTurns, nil)
	home.deployTurns("exec", execTurns, nil)
	home.deploy("late", map[string]string{exitAnnotation: "app"}, corev1.PodSpec{Containers: []corev1.Container{
		home.takingTurns("idle", "trap 'exit 0' TERM; sleep 100000 & wait"), home.takingTurns("app", curlTurns),
	}})

	shared := corev1.PodSpec{
		Containers: []corev1.Container{home.takingTurns("acquire", acquireTurns), home.takingTurns("use", useTurns)},
		Volumes:    []corev1.Volume{{Name: "shared", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}},
	}
	for i := range shared.Containers {
		container := &shared.Containers[i]
		container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: "shared", MountPath: "/shared"})
		container.Env = append(container.Env, corev1.EnvVar{Name: "UNTIL", Value: sharedUntil})
	}
	home.deploy("shared", nil, shared)

	u.awaitVersion(u.oldVersion, u.all()...)
}

// prepareWorkloads follows the changelog's step for the binary.
func (u upgrader) prepareWorkloads() {
	u.run(`kubectl patch deployment/exec --patch '{"spec": {"template": {"metadata": {"annotations": {"` + binAnnotation + `": "true"}}}}}'`)
	u.awaitVersion(u.oldVersion, u.all()...)
}

// deletePodWithSharedLock ends the container that has acquired the lock, while the other one works.
func (u upgrader) deletePodWithSharedLock() {
	workFor := func(d time.Duration) time.Time {
		until := time.Now().Add(d).Truncate(time.Second)
		file := filepath.Join(u.dir, sharedUntil)
		verify.NoError(u.T, os.WriteFile(file+".new", fmt.Append(nil, until.Unix()), 0o644))
		verify.NoError(u.T, os.Rename(file+".new", file))
		return until
	}

	for _, container := range u.podsOf("shared")[0].Spec.Containers {
		if container.Lifecycle == nil || container.Lifecycle.PostStart == nil {
			u.Fatalf("the container %s has no hook, so its exit could release nothing", container.Name)
		}
	}

	workFor(time.Hour)
	start := time.Now()
	turn := u.await(time.Minute, "a pod with a shared lock works", func(e journal.Event) bool {
		return e.Kind == journal.Beat && e.At.After(start) && strings.HasPrefix(e.Worker, "shared-")
	})

	pod, _, _ := strings.Cut(turn.Worker, ".")
	u.deletePod(pod, nil)
	u.await(time.Minute, "the container that has acquired the lock exits", eventFrom(journal.End, pod, start))
	u.await(time.Minute, "the other container has finished its turn", eventFrom(journal.Exit, pod, workFor(5*time.Second)))
	u.awaitVersion(u.newVersion, u.all()...)
}

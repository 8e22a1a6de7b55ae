package main

import (
	"net/http"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// Queue is the replicated state of one tenant. The code is an exact copy of the Queue in examples/queue.
type Queue struct {
	LastID uint64
	Jobs   []Job `codec:",small"` // the oldest first
}

// Job is one piece of work.
type Job struct {
	ID           uint64    `json:"id"`
	Payload      string    `json:"payload"`
	ClaimedUntil time.Time `json:"claimed_until,omitzero"`
}

var (
	errEmpty = service.Error(http.StatusNotFound, "no job is waiting")
	errNoJob = service.Error(http.StatusNotFound, "there is no such job")

	app     = typed.New[Queue](typed.Isolated(), typed.Errors(errEmpty, errNoJob))
	enqueue = typed.Command(app, "enqueue", (*Queue).Enqueue)
	claim   = typed.Command(app, "claim", (*Queue).Claim)
	ack     = typed.Command(app, "ack", (*Queue).Ack)
	list    = typed.Query(app, "list", (*Queue).List)
)

// Enqueue adds a job.
func (q *Queue) Enqueue(_ raft.Entry, payload string) (Job, error) {
	q.LastID++
	job := Job{ID: q.LastID, Payload: payload}
	q.Jobs = append(q.Jobs, job)
	return job, nil
}

// Claim returns the oldest unclaimed job, and reserves it for the given duration.
func (q *Queue) Claim(e raft.Entry, hold time.Duration) (Job, error) {
	for i, job := range q.Jobs {
		if job.ClaimedUntil.Before(e.Time) {
			q.Jobs[i].ClaimedUntil = e.Time.Add(hold)
			return q.Jobs[i], nil
		}
	}
	return Job{}, errEmpty
}

// Ack removes a job that is done.
func (q *Queue) Ack(_ raft.Entry, id uint64) (Job, error) {
	for i, job := range q.Jobs {
		if job.ID == id {
			q.Jobs = slices.Delete(q.Jobs, i, i+1)
			return job, nil
		}
	}
	return Job{}, errNoJob
}

// List returns the oldest jobs.
func (q *Queue) List(limit int) ([]Job, error) {
	return append([]Job{}, q.Jobs[:min(limit, len(q.Jobs))]...), nil
}

apiVersion: v2
name: jraft
description: Runs a program of package service, as one Raft group or as a cluster of many.
type: application
version: 0.3.0
kubeVersion: ">=1.29.0-0"
home: https://github.com/jraft-go/jraft

// Package deploy checks the files in the folder deploy with the programs that read them, as far as
// those are installed. Package kubernetes runs the chart.
package deploy

//go:build !unix

package mesh

func descriptorLimit() int { return defaultDescriptors }

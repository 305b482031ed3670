// Package upgrade tests what upgrades and rollbacks do to the objects in a real API server.
// Helm and kubectl patch those objects, so the result can differ from the rendered manifest.
package upgrade

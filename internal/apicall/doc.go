// Package apicall adapts the public client to the commands. It decodes responses into the
// wire types of package api, and has the commands' timeouts and error classes.
package apicall

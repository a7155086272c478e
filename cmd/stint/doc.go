// Command stint runs, queries and load-tests the nodes of a distributed rate limiter.
//
// Run "stint --help" for the list of subcommands, and "stint COMMAND --help" for details.
//
// # Files
//
//	main              the root command, the exit codes and helpers for output
//	flags_*           environment variables, and value syntax that all flags share
//	serve, serve_*    running a node: serve and ratelimit
//	client, client_*  the connection to a server, for key_* and inspect_*
//	key_*             subcommands that act on a key, such as take, hold and ban
//	inspect_*         subcommands for a node or cluster, such as members, limits and doctor
//	rules_*           subcommands that evaluate rules offline: check-config, explain, replay
//	demo, load        the flags of the packages with these names in internal/daemon
//	keygen, version   one subcommand each
package main

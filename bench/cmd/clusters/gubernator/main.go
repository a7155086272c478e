// Command gubernator runs a Gubernator daemon, configured by the usual environment variables.
// It replaces the upstream command, which names nodes by host, so that nodes on one host cannot
// discover each other, and which spends time exporting traces.
package main

import (
	"context"
	"os"
	"os/signal"

	"github.com/gubernator-io/gubernator/v2"
	"github.com/sirupsen/logrus"
)

func main() {
	log := logrus.StandardLogger()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	conf, err := gubernator.SetupDaemonConfig(log, nil)
	if err != nil {
		log.Fatal(err)
	}
	conf.MemberListPoolConf.NodeName = conf.AdvertiseAddress
	daemon, err := gubernator.SpawnDaemon(ctx, conf)
	if err != nil {
		log.Fatal(err)
	}
	<-ctx.Done()
	daemon.Close()
}

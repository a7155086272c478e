package client_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stint-go/stint/client"
)

func TestInvalidConnection(t *testing.T) {
	const url = "https://127.0.0.1:1"
	for want, cfg := range map[string]client.Config{
		"unix:PATH":        {URL: "unix:"},
		"HTTP conflicts":   {URL: "unix:socket", HTTP: new(http.Client)},
		"require an https": {URL: "http://127.0.0.1:1", ServerName: "stint"},
		"together":         {URL: url, CertFile: "cert"},
		"open missing":     {URL: url, CAFile: "missing"},
		"Token conflicts":  {URL: url, Token: "secret", TokenFile: "file"},
		"invalid token":    {URL: url, Token: "Bearer secret"},
		"TokenFile:":       {URL: url, TokenFile: "secret"},
	} {
		if _, err := client.New(cfg); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("got %v, want %q and no token", err, want)
		}
	}
}

func TestSecretsAsStored(t *testing.T) {
	for _, around := range []string{"\n", "\r\n", " ", "\ufeff"} {
		const url = "http://ann:secret@127.0.0.1:1"
		c, err := client.New(client.Config{URL: around + url + around, Token: around + "secret" + around})
		if err != nil {
			t.Fatalf("%q: %v", around, err)
		}
		c.Close()
		if _, err := client.New(client.Config{URL: url, Token: around}); err == nil {
			t.Errorf("the token %q was accepted", around)
		}
	}
}

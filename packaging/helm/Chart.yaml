apiVersion: v2
name: stentor
description: A cluster of Stentor, the XMPP server that does not lose messages
type: application
version: 0.6.0
appVersion: "0.6.0"
# The pause before a member stops is a `sleep` hook, which older versions lack.
kubeVersion: ">=1.30.0-0"
keywords: [xmpp, chat]

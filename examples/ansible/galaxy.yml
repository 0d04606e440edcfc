---
namespace: matriarch
name: postgresql
version: 0.6.0
readme: README.md
authors:
  - The Matriarch authors
description: Sets up and maintains a highly available PostgreSQL cluster with Matriarch.
license:
  - Apache-2.0
tags:
  - database
  - postgresql

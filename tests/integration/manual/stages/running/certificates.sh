trizone cluster init
trizone certs init
trizone certs issue storagenode node-1
trizone certs issue router
shown

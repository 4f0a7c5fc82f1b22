services:
  app:
    image: programs/python
    command: [jupyter-server, --ip=0.0.0.0, --allow-root, --IdentityProvider.token=test, --ServerApp.root_dir=/srv]
    init: true
    restart: unless-stopped
    ports: ["${PORT}:8888"]

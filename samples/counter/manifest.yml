applications:
- name: counter
  memory: 64M
  buildpacks: [binary_buildpack]
  command: ./server

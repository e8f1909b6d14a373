/** Why Skein's results differ from Docker's. Scenarios refer to these names, and docs/reference/docker-api-rules.md explains them to users. */
export const DIFFERENCES: Readonly<Record<string, string>> = {
  'api-version': 'Skein announces API 1.52, and Docker 28 announces 1.51.',
  membership: 'A node joins and leaves by how its process is started, not through the API.',
  wording: "The message names Skein's own command, or adds the cause.",
  'base64-error': 'The message has no prefix, as on Docker 20.10: Swarmpit matches its beginning.',
  capabilities: "Skein's nodes report what they support as engine plugins and labels.",
  'explicit-defaults': "Skein stores values that Docker leaves empty, such as a task's name.",
  'keeps-settings': 'A swarm update keeps the settings that it leaves out. Docker resets them.',
  'job-defaults': 'A job has no update or rollback settings, so no defaults are shown for them.',
  'own-networking': 'Skein connects containers itself, so the engine knows no swarm networks.',
  'engine-not-in-swarm': 'The engine of a Skein node is not in swarm mode, and answers as such.',
  'overlapping-subnet': 'Skein refuses it. Docker accepts it and never allocates the network.',
  'docker-defect': 'Docker 28 repeats a host port, and its label filter misses swarm networks.',
};

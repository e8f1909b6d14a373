/** Skein's own records on nodes, and the abilities that workers announce as engine labels. */
import { FIELD_KEYS } from './field-keys.ts';
import { label } from './label.ts';

export const NODES = {
  startsRuns: label('com.skein.run', ['engine'], {
    meaning: '`true` on workers that can start a one-off command',
  }),
  imageEndpoint: label('com.skein.image-endpoint', ['node'], {
    meaning:
      '`companion` on a Docker Engine whose companion serves [stored images](../reference/image-rules.md#how-nodes-get-images)',
  }),
  sentArchives: label('com.skein.sent-archives', ['engine'], {
    meaning: '`true` on workers that unpack the secrets with targets below `/.skein-archive`',
  }),
  memoryLimit: label('com.skein.memory-limit', ['engine'], {
    meaning: "The bytes of memory that Skein may use: the host's, or its cgroup's limit if lower",
  }),
  joins: label('com.skein.joins', ['engine'], {
    meaning: "`true` on workers that can put a task into another service's namespaces",
  }),
  ...Object.fromEntries(
    FIELD_KEYS.map(({ name, worker }) => [
      `applies ${name}`,
      label(worker, ['engine'], { meaning: `\`true\` on workers that apply \`${name}\`` }),
    ]),
  ),
  obeysNeverPull: label('com.skein.never-pull', ['engine'], {
    meaning: '`true` on workers that obey `pull_policy: never`',
  }),
  hasHostAccess: label('com.skein.host-access', ['engine'], {
    meaning: '`true` on workers that support host access',
  }),
  patching: label('com.skein.patching', ['node'], {
    meaning:
      '[`skein cluster patch`](../reference/patch-rules.md#what-to-do-after-a-failure) has not finished this server. The command sets it to the time every 20 seconds, and to `stopped` when it fails or is interrupted',
  }),
  localManager: label('com.skein.local-manager', ['node'], {
    feature: 'local-managers',
    meaning:
      "The ID of the Skein manager on this [Docker Engine's host](../reference/swarm-rules.md#former-managers)",
  }),
  localManagerSockets: label('com.skein.local-manager.sockets', ['node'], {
    feature: 'local-managers',
    meaning: "The directory of that manager's sockets",
  }),
};

/** What oclif is told of this program: its name, its topics, and the commands that this run needs. */
import { join } from 'node:path';
import { type Command, type Interfaces, Plugin } from '@oclif/core';
import manifest from '../../../package.json' with { type: 'json' };
import { COMMANDS } from './index.ts';

const TOPICS = {
  alert: { description: "Send the cluster's problems to webhooks" },
  backup: { description: 'Back up and restore volumes' },
  'backup:target': { description: 'Manage the directories and S3 buckets that hold backups' },
  cert: { description: 'Manage the HTTPS certificates of routes' },
  cluster: { description: 'Manage cluster settings, join tokens, certificates and backups' },
  config: { description: 'Manage configuration files for services' },
  context: { description: 'Select remote clusters, and connect other tools to a cluster' },
  dns: { description: 'Keep the DNS records of routes pointed at healthy nodes' },
  'dns:provider': { description: 'Manage access to DNS zones' },
  env: { description: "Store a stack's variables in the cluster, in place of .env" },
  image: { description: 'Manage the images that the cluster stores' },
  network: { description: 'Manage networks' },
  node: { description: 'Manage the nodes of the cluster' },
  'node:pool': { description: "Manage a node's btrfs pool for large volumes" },
  registry: { description: 'Manage the credentials with which nodes pull images' },
  route: { description: 'List HTTP routes and split their requests between services' },
  secret: { description: 'Manage secrets for services' },
  service: { description: 'Manage services' },
  stack: { description: 'Deploy and manage stacks defined in Compose files' },
  task: { description: 'List and inspect tasks' },
  token: { description: "Manage tokens for the managers' HTTP API" },
  volume: { description: 'Manage named volumes and the location of their data' },
};

/** In a checkout this file is source, in a package it is compiled and stands one folder deeper. */
const ROOT = join(
  import.meta.dirname,
  import.meta.filename.endsWith('.ts') ? '../../..' : '../../../..',
);

const isName = (id: string): id is keyof typeof COMMANDS => Object.hasOwn(COMMANDS, id);

/** As in oclif, a leading `--version` takes precedence, and words after `--` are not flags. */
export function isHelpAsked(argv: readonly string[]): boolean {
  const end = argv.indexOf('--');
  return argv[0] !== '--version' && (end === -1 ? argv : argv.slice(0, end)).includes('--help');
}

/** The commands that these words may mean: the one that they name, or all when they ask for help. */
function wanted(argv: readonly string[]): readonly (keyof typeof COMMANDS)[] {
  const named = [3, 2, 1].map((count) => argv.slice(0, count).join(':')).find(isName);
  if (argv[0] === '--version') return [];
  return named === undefined || isHelpAsked(argv) ? Object.keys(COMMANDS).filter(isName) : [named];
}

/** For a run with these words. */
export async function configuration(argv: readonly string[]): Promise<Interfaces.Options> {
  const commands: Record<string, Command.Class> = {};
  for (const id of wanted(argv)) commands[id] = await COMMANDS[id]();
  const pjson = {
    ...manifest,
    oclif: {
      bin: 'skein',
      dirname: 'skein',
      topicSeparator: ' ',
      topics: TOPICS,
      commands: { strategy: 'explicit', target: 'none' },
    },
  } as const;
  const plugin = new Plugin({ isRoot: true, ignoreManifest: true, root: ROOT, pjson });
  // Otherwise oclif reads them from a file, all of them, which takes most of a short command's time.
  Reflect.set(plugin, 'commandCache', commands);
  await plugin.load();
  return { root: ROOT, pjson, plugins: new Map([[plugin.name, plugin]]) };
}

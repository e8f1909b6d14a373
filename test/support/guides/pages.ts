/** The guides as steps: the commands and YAML blocks of each page, in the order of the manual's index. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

export type Step = { readonly kind: 'sh' | 'compose' | 'cluster'; readonly text: string };

export const GUIDES: readonly string[] =
  readFileSync('docs/README.md', 'utf8').match(/(?<=^\| \[[^\]]+\]\(guides\/)[\w-]+/gm) ?? [];

export const readGuide = (name: string): string => readFileSync(`docs/guides/${name}.md`, 'utf8');

const FAILOVER = 'follows an outage of ten minutes; see test/e2e/ordinary-failover.test.ts';
const COMPOSE = 'needs Docker Compose; test/e2e/move-in.test.ts runs it';
const SWARM = 'starts from a Docker swarm; see test/e2e/takeover.test.ts';

/** For each guide, the beginnings of the commands that are not run, and the reasons. */
const NOT_RUN: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'first-deploy': { 'curl --cacert': 'an alternative to the route that the later guides use' },
  variables: {
    sops: 'sops is not among the programs of the tests',
    'op inject': 'needs an account at 1Password',
  },
  production: { 'skein volume confirm': FAILOVER },
  upgrades: {
    'skein cluster patch': 'needs a package source; test/e2e/cluster-patch.test.ts runs it',
    'cat > /etc/apt': 'the servers have no unattended upgrades',
    'skein build --pull': 'needs a registry',
  },
  'compose-project': { 'skein deploy': COMPOSE, 'skein node': COMPOSE },
  'back-to-compose': { '': COMPOSE },
  'from-swarm': {
    'cat > /etc/default/skein-manager': SWARM,
    'systemctl enable': SWARM,
    'mkdir -p': SWARM,
    '(umask': SWARM,
    'skein ': SWARM,
  },
};

/** A block of `text` is a sample output. Each line of `sh` is a step, but a block with a here-document is one. */
export function stepsIn(page: string): readonly Step[] {
  const blocks = [...page.matchAll(/^( *)```(.*)\n([^]*?)^ *```$/gm)];
  return blocks.flatMap(([, indent = '', kind, body = ''], at): readonly Step[] => {
    const text = body.replaceAll(new RegExp(`^${indent}`, 'gm'), '');
    if (kind === 'text' && blocks[at - 1]?.[2] === 'sh') return [];
    if (kind === 'yaml')
      return [{ kind: text.startsWith('# cluster.yaml\n') ? 'cluster' : 'compose', text }];
    if (kind !== 'sh') return assert.fail(`neither commands, their output nor YAML:\n${text}`);
    const commands = text.includes('<<') ? [text] : text.trim().split(/\n+/);
    return commands.map((command) => ({ kind, text: command }));
  });
}

/** The guide's steps without those of `NOT_RUN`. */
export function stepsToRun(name: string): readonly Step[] {
  const steps = stepsIn(readGuide(name));
  const listed = Object.keys(NOT_RUN[name] ?? {});
  const stale = listed.filter((start) => !steps.some(({ text }) => text.startsWith(start)));
  assert.deepEqual(stale, [], `NOT_RUN lists commands that ${name}.md does not have`);
  return steps.filter(({ text }) => !listed.some((start) => text.startsWith(start)));
}

/** `skein cluster patch --yes`, from its plan on. */
import assert from 'node:assert/strict';
import { claimAll } from '../../../src/main/cli/hosts/claim.ts';
import { controlOf } from '../../../src/main/cli/hosts/patch/control.ts';
import { planText } from '../../../src/main/cli/hosts/patch/plan-text.ts';
import type { Plan } from '../../../src/main/cli/hosts/patch/plan.ts';
import { makePlan } from '../../../src/main/cli/hosts/patch/prepare.ts';
import { type RunOptions, runPatch } from '../../../src/main/cli/hosts/patch/run.ts';
import type { Terminal } from '../../../src/main/cli/terminal/terminal.ts';
import type { Node } from '../../../src/shared/wire/gen/objects.ts';
import type { Caller } from './machine.ts';
import type { Site } from './site.ts';

export const TIMEOUT_MS = 120_000;

export type ShownPlan = Plan & { readonly text: string };

export type CommandOptions = {
  readonly call?: Caller;
  readonly leavesVolumes?: boolean;
  readonly skip?: readonly string[];
  readonly onPlan?: (plan: ShownPlan) => void;
  /** The command has printed a line about this server. */
  readonly onReport?: (id: string, line: string) => void;
  readonly onServer?: RunOptions['onServer'];
};

export const direct: Caller = async (_, work) => work();

function terminalOf({ world }: Site): Terminal {
  const print = (text: string): void => world.note(text.trimEnd());
  return {
    out: print,
    err: print,
    redraw: (_lines, text) => print(text),
    pour: () => assert.fail('no logs are shown'),
    read: () => assert.fail('nothing is asked'),
    live: false,
    color: false,
    columns: undefined,
    progressColumns: undefined,
  };
}

async function prepare(site: Site, options: CommandOptions) {
  const { call = direct, leavesVolumes = false, skip = [] } = options;
  const owner = site.cluster.env.newId();
  const cluster = site.connect(call);
  const byNode = new Map(
    site.servers
      .filter(({ id }) => !skip.includes(id))
      .map(({ id, machine }) => [id, machine.hostFor(owner, call)]),
  );
  const claimed = [...byNode.values()];
  await claimAll(claimed);
  const { plan, state, details } = await makePlan(cluster, { byNode }, { leavesVolumes });
  const shown = { ...plan, text: planText({ plan, state, details }, [], undefined) };
  site.world.note(`the plan:\n${shown.text}`);
  return { cluster, byNode, claimed, shown, state };
}

async function run(site: Site, options: CommandOptions): Promise<readonly string[]> {
  const { cluster, byNode, claimed, shown, state } = await prepare(site, options);
  options.onPlan?.(shown);
  return await runPatch(controlOf(cluster, terminalOf(site), TIMEOUT_MS), shown, state, {
    timeoutMs: TIMEOUT_MS,
    hostOf: ({ id }) => byNode.get(id) ?? assert.fail('no host'),
    claimed,
    onServer: options.onServer ?? (() => undefined),
    skipped: options.skip ?? [],
    report: ({ id }: Node, line: string) => {
      site.world.note(`${id}: ${line}`);
      options.onReport?.(id, line);
    },
  });
}

export const planOf = async (site: Site, options: CommandOptions = {}): Promise<ShownPlan> =>
  (await site.cluster.during(prepare(site, options))).shown;

/** Resolves with the lines of its result. @param killed rejects when the client has died */
export const patch = (
  site: Site,
  options: CommandOptions = {},
  killed = Promise.withResolvers<never>().promise,
): Promise<readonly string[]> => site.cluster.during(Promise.race([run(site, options), killed]));

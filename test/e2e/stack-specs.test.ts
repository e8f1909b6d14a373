/**
 * The same stack files brought to one swarm of a real Docker Engine, by Docker's client and by Skein: what is
 * stored has to be the same.
 */
import assert from 'node:assert/strict';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { messageJson } from '../../src/shared/spec/message-json.ts';
import { withNetworkNames } from '../../src/shared/client/references.ts';
import { apply } from '../../src/shared/client/deploy/apply/apply.ts';
import { plan } from '../../src/shared/client/deploy/plan/plan.ts';
import { readState } from '../../src/shared/client/deploy/state.ts';
import type { DesiredStack } from '../../src/shared/client/deploy/steps.ts';
import { DEFAULTS_LABEL } from '../../src/shared/model/compose-defaults.ts';
import { withServiceLabel } from '../../src/shared/model/services/job-runs.ts';
import { readComposeFiles } from '../../src/shared/stack/compose/compose-file.ts';
import { removeStack } from '../../src/shared/client/deploy/remove.ts';
import {
  ConfigSpec,
  NetworkSpec,
  SecretSpec,
  ServiceSpec,
} from '../../src/shared/wire/gen/specs.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { tryRun } from '../support/run.ts';
import { layOut, STACKS, VARIABLES } from '../support/stacks.ts';
import { Swarm } from '../support/swarm.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const NAME = 'shop';
const around = { environment: VARIABLES, readFile: (path: string) => readFileSync(path) };

describe('Skein and Docker store the same specs', { skip: whyNoEngine() ?? false }, () => {
  const undo = new Undo();
  let engine: DockerEngine;
  let swarm: Swarm;
  let directory: string;

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'skein-specs-'));
    undo.add('remove the engine', () => rmSync(directory, { recursive: true, force: true }));
    const { address, prefix } = new LabNetwork(undo).namespace();
    engine = await DockerEngine.start({ directory, undo, prefix });
    await engine.docker('swarm', 'init', `--advertise-addr=${address}`, `--listen-addr=${address}`);
    // Nothing is to run: what counts is what is stored.
    const self = await engine.docker('info', '--format={{.Swarm.NodeID}}');
    await engine.docker('node', 'update', '--availability=drain', self);
    swarm = new Swarm(join(directory, 'exec', 'swarm', 'control.sock'));
    undo.add('close the client', () => swarm[Symbol.dispose]());
  });
  after(() => undo[Symbol.dispose]());

  /** Every spec of the stack by kind and name, without ids. */
  async function stored(): Promise<Readonly<Record<string, unknown>>> {
    const { control } = swarm;
    const { services } = await control.ListServices({});
    const named = await Promise.all(services.map(({ spec }) => withNetworkNames(control, spec)));
    const entries = [
      ...named.map((spec) => ['service', spec, messageJson(ServiceSpec, spec)] as const),
      ...(await control.ListNetworks({})).networks.map(
        ({ spec }) => ['network', spec, messageJson(NetworkSpec, spec)] as const,
      ),
      ...(await control.ListSecrets({})).secrets.map(
        ({ spec }) => ['secret', spec, messageJson(SecretSpec, spec)] as const,
      ),
      ...(await control.ListConfigs({})).configs.map(
        ({ spec }) => ['config', spec, messageJson(ConfigSpec, spec)] as const,
      ),
    ];
    return Object.fromEntries(
      entries.map(([kind, { annotations }, json]) => [
        `${kind} ${annotations.name}`,
        JSON.parse(JSON.stringify(json, withoutOwn)),
      ]),
    );
  }

  // Nothing runs here, so it does not matter that Docker would ignore the settings that only Skein has.
  const planned = async (stack: DesiredStack) =>
    plan(stack, { ...(await readState(swarm.client, stack)), managers: [] }, { prune: true });

  const changes = async (stack: DesiredStack): Promise<readonly string[]> =>
    (await apply(swarm.client, await planned(stack))).changes
      .filter(({ action }) => action !== 'unchanged')
      .map(({ kind, name, details = [] }) => `${kind} ${name}: ${details.join(', ')}`);

  /** Deploys the files with Docker's client, checks that Skein would change nothing, and removes them. */
  async function unchangedAfterDocker(paths: readonly string[], profiles: readonly string[]) {
    const outside = await stored();
    const variables = Object.entries(VARIABLES).map(([name, value]) => `${name}=${value}`);
    const client = ['docker', `--host=unix://${engine.socketPath}`, 'stack', 'deploy', '--detach'];
    const files = paths.map((path) => `--compose-file=${path}`);
    const words = [...variables, ...client, '--resolve-image=never', ...files, NAME];
    const deployed = await tryRun('env', ...words);
    assert.equal(deployed.code, 0, deployed.stderr);
    const byDocker = await stored();
    assert.notDeepEqual(byDocker, outside);
    const [first, ...others] = paths.map((path) => ({ path, bytes: readFileSync(path) }));
    assert.ok(first);
    const desired = readComposeFiles([first, ...others], around, { name: NAME, profiles });
    const over = (await changes(desired)).filter((change) => !OF_SKEIN.test(change));
    assert.deepEqual(over, [], 'what Docker has brought is as the files say');
    await engine.docker('stack', 'rm', NAME);
    await until('the stack is gone', 30_000, async () => isSame(await stored(), outside));
    return { outside, byDocker, desired };
  }

  /** Then deploys them with Skein and Swarm's defaults, which must store the same. */
  async function sameOfBoth(paths: readonly string[], profiles: readonly string[]): Promise<void> {
    const { outside, byDocker, desired } = await unchangedAfterDocker(paths, profiles);
    const services = desired.services.map((spec) =>
      withServiceLabel(spec, DEFAULTS_LABEL, 'swarm'),
    );
    await changes({ ...desired, services });
    const bySkein = await stored();
    await removeStack(swarm.client, NAME);
    assert.deepEqual(bySkein, byDocker);
    assert.deepEqual(await stored(), outside);
  }

  for (const stack of STACKS) {
    const { files, refusal, profiles = [], isForDocker = refusal === undefined } = stack;
    if (!isForDocker) continue;
    test(files.join(' and '), async () => {
      for (const network of stack.networks ?? []) {
        const found = await engine.try('network', 'inspect', network);
        if (found.code !== 0) await engine.docker('network', 'create', '--driver=overlay', network);
      }
      for (const name of stack.secrets ?? []) {
        const spec = { annotations: { name }, data: Buffer.from('sesame') };
        await swarm.control.CreateSecret({ spec });
      }
      await sameOfBoth(layOut(stack, mkdtempSync(join(directory, 'stack-'))), profiles);
    });
  }

  test('a file with every key that Docker honors gives the same specs', async () => {
    const folder = mkdtempSync(join(directory, 'stack-'));
    const path = join(folder, 'every-key.yaml');
    copyFileSync(join(import.meta.dirname, '..', 'support', 'every-key.yaml'), path);
    writeFileSync(join(folder, 'every-key.env'), 'C=3\nD=x y\n');
    await sameOfBoth([path], []);
  });

  test('[TKO6] Skein changes nothing after Docker has deployed recent keys and sparse settings', async () => {
    await unchangedAfterDocker(
      [join(import.meta.dirname, '..', 'support', 'recent-keys.yaml')],
      [],
    );
  });
});

/** Docker forgets what a service waits for. */
const OF_SKEIN = /: labels\.com\.skein\.depends-on\./;

const isSame = (one: unknown, other: unknown): boolean =>
  JSON.stringify(one) === JSON.stringify(other);

/** Ids, and the labels by which Skein knows versions, variables and what a service waits for. */
const OWN = /^(?:secretId|configId|skein\.variables|com\.skein\..*)$/;

/** What Docker 25 and later store for an absent key; a deploy takes it for absent (TKO6). */
function withoutOwn(key: string, value: unknown): unknown {
  if (key === 'startInterval' && value === '0s') return null;
  if (key === 'options' && value === 'null') return '';
  return OWN.test(key) ? undefined : value;
}

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { containerOf } from '../../../spec/edit.ts';
import { readStack } from '../../../stack/in-memory.ts';
import { Node } from '../../../wire/gen/objects.ts';
import { ServiceSpec } from '../../../wire/gen/specs.ts';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { plan } from '../plan/plan.ts';
import { readState } from '../state.ts';
import { decodeSpec } from '../steps.ts';
import { FACTS } from '../../../model/nodes/facts.ts';
import type { Plugin } from '../../../model/nodes/plugins.ts';

const nodeWith = (...abilities: readonly string[]): Node => {
  const plugins: Plugin[] = abilities.map((name) => ({ type: FACTS.mounts, name }));
  plugins.push({ type: FACTS.runtime, name: 'docker' });
  return Node.create({ description: { engine: { plugins } } });
};

async function planned(service: object, nodes = [nodeWith('options', 'files')]) {
  const file = { services: { a: { image: 'a', ...service } }, secrets: { key: { file: 'key' } } };
  const desired = readStack({
    name: 's',
    files: { 'compose.yaml': JSON.stringify(file), key: 'k' },
  });
  await using socket = await openControlSocket();
  const state = await withCluster(socket.path, (cluster) => readState(cluster, desired));
  const { steps, warnings = [], differences = [] } = plan(desired, { ...state, nodes });
  const [spec] = steps.flatMap((step) =>
    step.op === 'create' && step.kind === 'service' ? decodeSpec(ServiceSpec, step.spec) : [],
  );
  const labels = Object.entries({ ...spec!.annotations.labels, ...containerOf(spec!).labels })
    .filter(([key]) => /^com\.skein\.(?:create-path|tmpfs|relabel|file)\./.test(key))
    .map(([key, value]) => `${key.slice('com.skein.'.length)}=${value}`)
    .toSorted();
  const said = [...desired.notes.map(({ text }) => text), ...warnings];
  return { spec: spec!, labels, said, codes: differences.map(({ code }) => code) };
}

test('[MNG50] the sources that Compose creates may be created, except files and system paths', async () => {
  const long = { type: 'bind', source: '/srv/long' };
  const { labels, spec } = await planned({
    volumes: [
      '/srv/db:/db/',
      '/srv/conf.d:/ro:ro',
      { ...long, target: '/long' },
      { ...long, target: '/no', bind: { create_host_path: false } },
      ...['/srv/app.yml', '/etc/timezone', '/dev/dri', '/run/app.sock', '/run/mysqld'].map(
        (path) => `${path}:${path}`,
      ),
    ],
  });
  assert.deepEqual(
    labels,
    ['/db', '/long', '/ro'].map((path) => `create-path.${path}=true`),
  );
  const always = containerOf(spec).mounts.filter(
    ({ bindOptions }) => bindOptions?.createmountpoint,
  );
  assert.deepEqual(
    always.map(({ source }) => source),
    ['/run/mysqld'],
  );
});

const OPTIONS = {
  tmpfs: ['/a:uid=5,noexec,exec,size=1m', '/b:size=1m,noexec', '/c:size=10%'],
  volumes: ['/srv/a.conf:/z:z'],
};

test('[MNG51] options of mounts become labels, without a warning', async () => {
  const { labels, said } = await planned(OPTIONS);
  assert.deepEqual(labels, ['relabel./z=z', 'tmpfs./a=uid=5,exec', 'tmpfs./c=size=10%']);
  assert.deepEqual(said, []);
});

test("[MNG51] a service with Swarm's defaults gets a warning that its mount options are ignored", async () => {
  const older = { ...OPTIONS, deploy: { labels: { 'com.skein.defaults': 'swarm' } } };
  const ignored = async (nodes?: Node[]) => {
    const { labels, said } = await planned(older, nodes);
    assert.deepEqual(labels, []);
    return said.map((text) => /"(.*)" is ignored/.exec(text)?.[1]);
  };
  assert.deepEqual(await ignored(), ['uid=5,exec', 'size=10%']);
  assert.deepEqual(await ignored([nodeWith('selinux')]), ['z', 'uid=5,exec', 'size=10%']);
});

test('[MNG52] [MNG53] a private secret belongs to the user, and the plan names nodes that ignore that', async () => {
  const secrets = [
    { source: 'key', mode: '0400' },
    { source: 'key', target: 'public', mode: '0444' },
    { source: 'key', target: 'root', mode: '0400', uid: '0' },
  ];
  const service = { secrets, tmpfs: '/a:exec' };
  const { labels, codes } = await planned(service);
  assert.deepEqual(labels, ['file./run/secrets/key=owned', 'tmpfs./a=exec']);
  const added = new Set((await planned(service, [nodeWith()])).codes).difference(new Set(codes));
  assert.deepEqual([...added], ['files-read-only', 'tmpfs-options']);
});

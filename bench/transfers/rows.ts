/** The transfers. Each moves new random data, and compares the SHA-256 digest of what has arrived. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { newestCopyOf } from '../../src/shared/model/data/volume-moves.ts';
import type { SshHost } from '../../test/support/ssh-hosts.ts';
import type { Swarm } from '../../test/support/swarm.ts';
import { until } from '../../test/support/until.ts';
import { DEPLOY, IMAGE, inTask, type Role, type Site, swarmOf, WAIT_MS } from './site.ts';

export type Run = {
  readonly site: Site;
  readonly bytes: number;
  /** The row's name, used to name the objects that it creates. */
  readonly name: string;
  /** Measures what arrives at the host during `work`. */
  readonly measure: <T>(receiver: SshHost, work: () => Promise<T>) => Promise<T>;
};

export type Row = {
  readonly title: string;
  /** The role that the second server needs. Default: worker. */
  readonly role?: Role;
  readonly mibMax?: number;
  readonly run: (run: Run) => Promise<void>;
};

const CONFIG_BYTES = 256 << 10;
/** A sent directory is limited to 16 MiB, including its list of files. */
const SENT_MIB_MAX = 15;

const fill = (path: string, bytes: number): string =>
  `head -c ${bytes} /dev/urandom >${path}; sha256sum ${path}`;

function assertSame(arrived: string, sent: string): void {
  assert.match(sent, /^[\da-f]{64}/);
  assert.equal(arrived.slice(0, 64), sent.slice(0, 64), 'other data has arrived');
}

type Script = (site: Site) => string;

/**
 * Builds an upload row. `script` sends the laptop's file `data` and prints the digest of what
 * arrived, or else `check` prints that in the task.
 */
const upload =
  (script: Script, check?: string): Row['run'] =>
  async ({ site, bytes, measure }) => {
    const sent = await site.laptop.sh(fill('data', bytes));
    const output = await measure(site.second, () => site.laptop.sh(script(site)));
    assertSame(check === undefined ? output : await inTask(site.second, 'site_app', check), sent);
  };

/** Builds a download row. `script` fetches the task's /tmp/data into the laptop's file `data`. */
const download =
  (script: Script): Row['run'] =>
  async ({ site, bytes, measure }) => {
    const sent = await inTask(site.second, 'site_app', fill('/tmp/data', bytes));
    await measure(site.laptop, () => site.laptop.sh(script(site)));
    assertSame(await site.laptop.sh('sha256sum data'), sent);
  };

const forwarded =
  (flags: string): Script =>
  () =>
    `./skein port-forward site_app 8000 >&2 & trap "kill $!; wait" EXIT
   until ss -Hltn | grep -q :8000; do kill -0 $!; sleep 0.1; done
   curl -fsS ${flags} http://127.0.0.1:8000/data`;

const visit =
  (entry: 'first' | 'second', flags: string): Script =>
  (site) =>
    `curl -fsS --http2 --cacert root.pem --resolve site.test:443:${site[entry].address} ${flags} \
     -w '%{stderr}%{http_version}' https://site.test/data 2>version && grep -qx 2 version || { cat version; exit 1; }`;

/** Makes an image of one layer on the host. Returns the digest of its file /data. */
const makeImage = (host: SshHost, { name, bytes }: Run): Promise<string> =>
  host.sh(`${fill('data', bytes)}; tar -c data | docker import - ${name} >&2`);

const digestInImage = (host: SshHost, reference: string): Promise<string> =>
  host.sh('docker cp "$(docker create "$1" none):/data" - | tar -xO | sha256sum', reference);

/**
 * Makes the node pull the image by starting a service. The image has no program, so the task then
 * fails.
 */
async function pull(
  { site, name }: Run,
  node: 'first' | 'second',
  reference: string,
): Promise<string> {
  const flags = `--detach --name=${name} --restart-condition=none --constraint=node.hostname==${node}`;
  await site.first.sh(`skein service create ${flags} "$1" /none`, reference.trim());
  const list = `docker images --format '{{.ID}} {{.Repository}}' | grep -m1 '/${name}$'`;
  const [id = ''] = (await until('the image is pulled', WAIT_MS, () => site[node].sh(list))).split(
    ' ',
  );
  return id;
}

async function imageUpload(run: Run): Promise<void> {
  const { site, name, measure } = run;
  const sent = await makeImage(site.laptop, run);
  const reference = await measure(site.first, () => site.laptop.sh(`./skein image push ${name}`));
  assertSame(await digestInImage(site.first, await pull(run, 'first', reference)), sent);
}

async function imageCopy(run: Run): Promise<void> {
  const { site, name, measure } = run;
  const sent = await makeImage(site.first, run);
  const reference = await measure(site.second, () => site.first.sh(`skein image push ${name}`));
  assertSame(await digestInImage(site.second, await pull(run, 'second', reference)), sent);
}

async function imagePull(run: Run): Promise<void> {
  const { site, name, measure } = run;
  const sent = await makeImage(site.first, run);
  const reference = await site.first.sh(`skein image push ${name}`);
  const id = await measure(site.second, () => pull(run, 'second', reference));
  assertSame(await digestInImage(site.second, id), sent);
}

async function sentFiles({ site, name, bytes, measure }: Run): Promise<void> {
  await site.writeStack(name, 'first', {
    command: ['sleep', '9999'],
    volumes: ['./files:/files:ro'],
  });
  const sent = await site.laptop.sh(`mkdir ${name}/files; ${fill(`${name}/files/data`, bytes)}`);
  await measure(site.first, () =>
    site.laptop.sh(`${DEPLOY} --detach -c ${name}/compose.yaml ${name}`),
  );
  assertSame(await inTask(site.first, `${name}_app`, 'sha256sum /files/data'), sent);
}

/** Starts a service with a volume on the first server. Returns the digest of the volume's file. */
async function makeVolume({ site, name, bytes }: Run): Promise<string> {
  const flags = `--detach --name=${name} --stop-signal=SIGKILL --mount=src=${name},dst=/volume`;
  await site.first.sh(
    `skein node update --availability=pause second; skein service create ${flags} ${IMAGE} sleep 9999`,
  );
  const sent = await inTask(site.first, name, fill(`/volume/${name}.bin`, bytes));
  await site.first.sh('skein node update --availability=active second');
  return sent;
}

async function volumeMove(run: Run): Promise<void> {
  const { site, name, measure } = run;
  const sent = await makeVolume(run);
  await measure(site.second, () => site.first.sh(`skein volume move ${name} second`));
  assertSame(await inTask(site.second, name, `sha256sum /volume/${name}.bin`), sent);
}

async function volumeCopy(run: Run): Promise<void> {
  const { site, name, measure } = run;
  const sent = await makeVolume(run);
  using swarm = swarmOf(site.first);
  await measure(site.second, async () => {
    await site.first.sh(`skein volume update --copies=1 --copy-every=1h ${name}`);
    await until('the copy is complete', WAIT_MS, async () => {
      const { volumes } = await swarm.client.volumes.ListNamedVolumes({});
      return volumes.some(
        ({ record }) => record !== undefined && newestCopyOf(record) !== undefined,
      );
    });
  });
  assertSame(await site.second.sh(`find /var/lib -name ${name}.bin -exec sha256sum {} +`), sent);
}

const snapshotBytes = async ({ client }: Swarm): Promise<number> =>
  (await client.operations.Status({})).manager?.snapshotBytes ?? 0;

/** Compacts the raft log, so that a new manager gets the configs in a snapshot. */
async function raftSnapshot({ site, bytes, measure }: Run): Promise<void> {
  using leader = swarmOf(site.first);
  const sent = new Map<string, Buffer>();
  while (sent.size * CONFIG_BYTES < bytes) {
    const spec = { annotations: { name: `part-${sent.size}` }, data: randomBytes(CONFIG_BYTES) };
    sent.set((await leader.control.CreateConfig({ spec })).config?.id ?? '', spec.data);
  }
  const { raft: usual } = (await leader.cluster()).spec;
  const setRaft = async (raft: typeof usual): Promise<void> => {
    const { id: clusterId, meta, spec } = await leader.cluster();
    await leader.control.UpdateCluster({
      clusterId,
      clusterVersion: meta.version,
      spec: { ...spec, raft },
    });
  };
  await setRaft({ ...usual, snapshotInterval: 1, logEntriesForSlowFollowers: 0 });
  await until(
    'the raft log is compacted',
    WAIT_MS,
    async () => (await snapshotBytes(leader)) >= bytes,
  );
  await setRaft(usual);
  using follower = swarmOf(site.second);
  await measure(site.second, async () => {
    await site.setRole('manager');
    // Wait for the snapshot itself, because a new manager answers calls before it has arrived.
    await until(
      'the snapshot arrives',
      WAIT_MS,
      async () => (await snapshotBytes(follower)) >= bytes,
    );
  });
  const check = async ([configId, data]: [string, Buffer]): Promise<void> => {
    const { config } = await follower.control.GetConfig({ configId });
    assert.ok(config !== undefined && data.equals(config.spec.data), 'other data has arrived');
    await leader.control.RemoveConfig({ configId });
  };
  await Promise.all(sent.entries().map(check));
}

export const BASELINE: Row = {
  title: 'ssh cat',
  run: upload(({ second }) => `ssh root@${second.address} 'cat >data; sha256sum data' <data`),
};

/**
 * The transfers by name. The raft snapshot comes first, because the manager that it adds would also
 * copy the images and files of earlier transfers.
 */
export const ROWS: Readonly<Record<string, Row>> = {
  snapshot: { title: 'raft snapshot', run: raftSnapshot },
  'image-copy': { title: 'image copy between managers', role: 'manager', run: imageCopy },
  'raft-files': {
    title: 'sent files, two managers',
    role: 'manager',
    mibMax: SENT_MIB_MAX,
    run: sentFiles,
  },
  'sent-files': { title: 'sent files, one manager', mibMax: SENT_MIB_MAX, run: sentFiles },
  'image-push': { title: 'image upload', run: imageUpload },
  'image-pull': { title: 'image pull by a worker', run: imagePull },
  'cp-to': {
    title: 'cp to a task',
    run: upload(() => './skein cp data site_app:/tmp/data', 'sha256sum /tmp/data'),
  },
  'cp-from': { title: 'cp from a task', run: download(() => './skein cp site_app:/tmp/data data') },
  exec: {
    title: 'exec -i',
    run: upload(
      () => `./skein exec -i site_app sh -c 'cat >/tmp/data' <data`,
      'sha256sum /tmp/data',
    ),
  },
  'forward-up': { title: 'port-forward, upload', run: upload(forwarded('-T data')) },
  'forward-down': { title: 'port-forward, download', run: download(forwarded('-o data')) },
  'http-up': { title: 'HTTP/2 upload', run: upload(visit('second', '-T data')) },
  'http-down': { title: 'HTTP/2 download', run: download(visit('second', '-o data')) },
  'mesh-up': {
    title: 'HTTP/2 upload through a second node',
    run: upload(visit('first', '-T data')),
  },
  'mesh-down': {
    title: 'HTTP/2 download through a second node',
    run: download(visit('first', '-o data')),
  },
  'volume-move': { title: 'volume move', run: volumeMove },
  'volume-copy': { title: 'standby copy of a volume', run: volumeCopy },
};

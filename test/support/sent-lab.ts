/** One sent directory, `./app`, with the real plan, leader's check and node's merge, but without Docker. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import type { TestContext } from 'node:test';
import { withCluster } from '../../src/main/cli/connection.ts';
import { hostAt } from '../../src/main/cli/move-in/host.ts';
import type { Shell } from '../../src/main/cli/move-in/shell.ts';
import { planOf } from '../../src/main/cli/present/plan.ts';
import { desiredStack } from '../../src/main/cli/stack-files.ts';
import { planStack, preparedStack } from '../../src/main/cli/deploy/stack-plan.ts';
import { FakeTerminal, openControlSocket } from '../../src/main/cli/testing/control-socket.ts';
import { apply } from '../../src/shared/client/deploy/apply/apply.ts';
import type { OldContainer } from '../../src/shared/client/deploy/move-in/project.ts';
import { planDeploy } from '../../src/shared/client/deploy/plan/plan.ts';
import { requireFilesBack } from '../../src/shared/client/deploy/rollback/kept-files.ts';
import type { Plan } from '../../src/shared/client/deploy/steps.ts';
import { unpackArchive } from '../../src/shared/host/file-archive.ts';
import { run } from '../../src/shared/host/run.ts';
import { ARCHIVES_LABEL, archivesOf } from '../../src/shared/model/data/sent-archives.ts';
import { FACTS } from '../../src/shared/model/nodes/facts.ts';
import { Code, RpcError } from '../../src/shared/rpc/errors.ts';
import { containerOf } from '../../src/shared/spec/edit.ts';
import { DOCKER_LABEL } from '../../src/shared/stack/labels.ts';
import { Node } from '../../src/shared/wire/gen/objects.ts';
import { ComposeDetails, ForeignMount } from '../../src/shared/wire/gen/volumes.ts';
import { SentVolume } from '../../src/workers/tasks/executors/docker/sent/sent-volume.ts';

export type Files = Readonly<Record<string, string>>;
export type Checkout = Awaited<ReturnType<typeof openSentLab>>['laptop'];

const ME = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 };
const FILE = 'services: { web: { image: a, volumes: ["./app:/app"] } }';
const FLAGS = { prune: false, 'resolve-image': 'never', 'dry-run': false, isRemote: true } as const;

const unknown = () => Promise.reject(new RpcError(Code.UNIMPLEMENTED, 'unknown method'));

/** By default, each commit starts another process that looks for maintenance to do. */
const SETTINGS = [
  'user.name=test',
  'user.email=test@example.com',
  'maintenance.auto=false',
].flatMap((each) => ['-c', each]);

const git = (cwd: string, ...args: string[]) =>
  execFileSync('git', [...SETTINGS, ...args], { cwd, stdio: 'pipe' });

const directoryAt = (top: string) => ({
  at: (path: string): string => join(top, path),
  write(files: Readonly<Record<string, string | Buffer>>): void {
    for (const [path, data] of Object.entries(files)) {
      fs.mkdirSync(dirname(join(top, path)), { recursive: true });
      fs.writeFileSync(join(top, path), data);
    }
  },
  remove: (path: string): void => fs.rmSync(join(top, path), { recursive: true, force: true }),
  files: (): Files =>
    Object.fromEntries(
      fs
        .readdirSync(top, { recursive: true, withFileTypes: true })
        // Only root can keep the manifest out of the volume.
        .filter((entry) => entry.isFile() && (ME.uid === 0 || entry.name !== 'manifest'))
        .map(({ parentPath, name }) => join(parentPath, name))
        .map((path) => [relative(top, path), fs.readFileSync(path, 'utf8')]),
    ),
});

async function openCluster(t: TestContext) {
  const root = fs.mkdtempSync(join(tmpdir(), 'skein-sent-'));
  const data = join(root, 'volume/_data');
  fs.mkdirSync(data, { recursive: true, mode: 0o755 });
  const open = () => SentVolume.open(data, { isReadOnly: false, base: ME }, t.signal);
  const state = { isLeaderOlder: false, isNodeDown: false, skipsFiles: false };
  const engine = {
    labels: { [ARCHIVES_LABEL]: 'true' },
    plugins: [{ type: FACTS.mounts, name: 'previews' }],
  };
  const socket = await openControlSocket({
    nodes: [Node.create({ id: 'n1', description: { hostname: 'n1', engine } })],
    inventory: {
      holders: (name) => (name.startsWith('shop_') ? [{ nodeId: 'n1', isLocal: true }] : []),
      async preview(_, { outline, ignoredPaths }) {
        if (state.isNodeDown) return 'the node is not connected';
        await using volume = await open();
        return await volume.preview(unpackArchive(outline), ignoredPaths);
      },
    },
  });
  t.after(async () => {
    await socket[Symbol.asyncDispose]();
    fs.rmSync(root, { recursive: true });
  });
  const service = () =>
    socket.store.view((view) => view.services.byName('shop_web')) ?? assert.fail();
  const secrets = () =>
    socket.store.view(
      (view) => new Map(Array.from(view.secrets.all(), ({ id, spec }) => [id, spec.data])),
    );
  let count = 0;

  async function startTask(): Promise<void> {
    const [parts, stored] = [archivesOf(containerOf(service().spec)).get('/app'), secrets()];
    if (parts === undefined || state.skipsFiles) return;
    await using volume = await open();
    await volume.update({
      container: `c${(count += 1)}`,
      archive: Buffer.concat(parts.map(({ secretId }) => stored.get(secretId)!)),
      task: { service: 'web', createdMs: count, specVersion: count },
      isRun: false,
      claim: { ...ME, service: 'web', rank: 0 },
      active: new Map(),
    });
  }

  return { root, data, state, socket, service, secrets, startTask };
}

type Lab = Awaited<ReturnType<typeof openCluster>>;

const release = (
  { socket, state, startTask }: Lab,
  planned: (cluster: Parameters<typeof planStack>[0], terminal: FakeTerminal) => Promise<Plan>,
) =>
  withCluster(socket.path, async (cluster) => {
    const terminal = new FakeTerminal();
    const older = { ...cluster.consequences, ListSentArchives: unknown, GetSentPreview: unknown };
    const plan = await planned(
      state.isLeaderOlder ? { ...cluster, consequences: older } : cluster,
      terminal,
    );
    await apply(cluster, plan);
    const isChanged = plan.changes.some(
      ({ kind, action }) => kind === 'service' && action !== 'unchanged',
    );
    if (isChanged) await startTask();
    const dangers = (plan.dangers ?? []).map(({ text }) => text);
    return {
      isChanged,
      dangers,
      text: [terminal.stderr, ...(plan.notes ?? []), planOf(plan.changes, [], plan.dangers)].join(
        '\n',
      ),
    };
  });

/** The server's shell, with as much of `docker` as a copy needs. */
const shellOf =
  ({ data, root }: Lab): Shell =>
  (_, script, input = '') => {
    const docker =
      'docker() { case "$*" in *Mountpoint*) echo "$0";; *.Source*) echo "$server";; *inspect*) false;; esac; }';
    return run('sh', ['-ec', `server=$1; ${docker}\n${script}`, data, join(root, 'server')], {
      input,
      timeoutMs: 60_000,
    });
  };

const webContainerWith = (mounts: readonly ForeignMount[]): OldContainer => ({
  ...ComposeDetails.create(),
  name: 'shop-web-1',
  project: 'shop',
  service: 'shop_web',
  isRunning: false,
  mounts,
  nodeId: '',
  hostname: '',
});

function checkout(lab: Lab, directory: string) {
  const file = join(directory, 'compose.yaml');
  fs.mkdirSync(directory, { recursive: true });
  fs.writeFileSync(file, FILE);
  const read = (terminal: FakeTerminal) =>
    desiredStack('shop', { 'compose-file': [file], profile: [], strict: false }, terminal, {
      cluster: () => assert.fail(),
      fetch: 'always',
    });
  return {
    ...directoryAt(join(directory, 'app')),
    git: (...args: string[]) => git(directory, ...args),
    commit(): void {
      if (!fs.existsSync(join(directory, '.git'))) git(directory, 'init', '--template=');
      git(directory, 'add', '-A');
      git(directory, 'commit', '--allow-empty', '--no-gpg-sign', '-m', 'change');
    },
    deploy: () =>
      release(
        lab,
        async (cluster, terminal) =>
          (await planStack(cluster, await read(terminal), FLAGS, terminal)).plan,
      ),
    /** The deploy that takes the place of a Compose project. `meanwhile` runs between its plan and its copy. */
    moveIn: (meanwhile?: () => void) =>
      release(lab, async (cluster, terminal) => {
        const [key, target] = [join(lab.root, 'server'), '/app'];
        // Nodes report only writable mounts.
        const isReadOnly = fs.readFileSync(file, 'utf8').includes(':ro');
        const containers = [
          webContainerWith(
            isReadOnly ? [] : [ForeignMount.create({ kind: 'directory', key, target })],
          ),
        ];
        const old = { containers, shell: shellOf(lab), manifests: new Map<string, string>() };
        const { desired, describe } = await preparedStack(
          cluster,
          await read(terminal),
          { ...FLAGS, known: old },
          terminal,
        );
        const plan = await planDeploy(cluster, desired, {});
        meanwhile?.();
        const copy = { containerId: '', directory: key, target, volume: 'shop_dir-app' };
        if (!isReadOnly) await hostAt(old.shell, 'shop', lab.root, old.manifests).copy(copy, 1);
        return { ...plan, changes: describe(plan.changes) };
      }),
  };
}

export async function openSentLab(t: TestContext) {
  const lab = await openCluster(t);
  const { root, data, state, service, secrets, startTask } = lab;

  /** Returns the function that puts only this data in the volume's place, as a move or a restore does. */
  function backUp(): () => Promise<void> {
    const copy = fs.mkdtempSync(join(root, 'copy-'));
    execFileSync('cp', ['-a', data, copy]);
    return () => {
      fs.rmSync(dirname(data), { recursive: true });
      fs.renameSync(copy, dirname(data));
      return startTask();
    };
  }

  return {
    state,
    secrets,
    server: directoryAt(join(root, 'server')),
    laptop: checkout(lab, join(root, 'laptop')),
    clone: (commit = 'HEAD') => {
      const directory = fs.mkdtempSync(join(root, 'clone-'));
      git(root, 'clone', '--template=', 'laptop', directory);
      if (commit !== 'HEAD') git(directory, 'checkout', commit);
      return checkout(lab, directory);
    },
    volume: { ...directoryAt(data), backUp, move: () => backUp()() },
    requireFilesBack: () =>
      withCluster(lab.socket.path, (cluster) => requireFilesBack(cluster, 'shop')),
    rollback: () =>
      release(lab, (cluster) => {
        const owner = { label: DOCKER_LABEL, value: 'shop' } as const;
        const services = [service().previousSpec ?? assert.fail()];
        const desired = { owner, services, networks: [], volumes: [], secrets: [], configs: [] };
        return planDeploy(cluster, desired, { isRollback: true, prune: 'services' });
      }),
  };
}

/** The containers of the generated applications on some Docker Engines, followed through their events. */
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { buffer } from 'node:stream/consumers';
import type Docker from 'dockerode';
import tar from 'tar-stream';
import { engineClient } from '../../../src/shared/host/docker/client.ts';
import { run } from '../../support/run.ts';
import type { SshHost } from '../../support/ssh-hosts.ts';
import type { Undo } from '../../support/undo.ts';
import { IMAGE, LABEL, TARGETS, USER_ID } from './files.ts';
import { PROGRAMS } from './probes.ts';

const BUSYBOX = '/bin/busybox';

export type Container = {
  readonly id: string;
  readonly service: string;
  readonly host: SshHost;
  readonly docker: Docker;
};

export type ContainerEvent = {
  readonly container: Container;
  /** `passed` is a health check that succeeded. */
  readonly action: 'start' | 'die' | 'passed';
  readonly timeNano: number;
};

type EngineEvent = {
  readonly Action: string;
  readonly Actor: { readonly ID: string; readonly Attributes: Readonly<Record<string, string>> };
  readonly timeNano: number;
};

function imageArchive(): NodeJS.ReadableStream {
  const pack = tar.pack();
  const directory = (name: string, mode = 0o755, owner = 0): void => {
    const header = { name, type: 'directory', mode, uid: owner, gid: owner };
    pack.entry(header);
  };
  const file = (name: string, mode: number, content: string | Buffer): void =>
    void pack.entry({ name, type: 'file', mode }, content);
  for (const name of ['bin', 'etc', 'www', 'www/cgi-bin']) directory(name);
  directory('tmp', 0o1777);
  directory(TARGETS.volume.slice(1), 0o755, USER_ID);
  file('bin/busybox', 0o755, readFileSync(BUSYBOX));
  for (const applet of run(BUSYBOX, '--list').trim().split('\n'))
    if (applet !== 'busybox')
      pack.entry({ name: `bin/${applet}`, type: 'symlink', linkname: 'busybox' });
  for (const [name, script] of Object.entries(PROGRAMS))
    file(name, 0o755, `#!/bin/sh\n${script}\n`);
  file('etc/passwd', 0o644, `root:x:0:0::/:/bin/sh\napp:x:${USER_ID}:${USER_ID}::/:/bin/sh\n`);
  file('etc/group', 0o644, `root:x:0:\napp:x:${USER_ID}:\n`);
  pack.finalize();
  return pack;
}

export class Engines {
  readonly #events = new Map<string, ContainerEvent[]>();

  /** Gives the host's engine the image, and follows it. */
  async add(host: SshHost, undo: Undo): Promise<Docker> {
    const docker = engineClient({ socketPath: host.pathOf('/run/docker.sock') });
    await buffer(await docker.importImage(imageArchive(), { repo: IMAGE }));
    const abort = new AbortController();
    undo.add('stop following the engine', () => abort.abort());
    const input = await docker.getEvents({
      filters: { type: ['container'], label: [LABEL], event: ['start', 'die', 'exec_die'] },
      abortSignal: abort.signal,
    });
    createInterface({ input })
      .on('line', (line) => this.#record(JSON.parse(line), host, docker))
      .on('error', (error) => {
        if (!abort.signal.aborted) throw error;
      });
    return docker;
  }

  #record({ Action, Actor, timeNano }: EngineEvent, host: SshHost, docker: Docker): void {
    const [project = '', service = ''] = Actor.Attributes[LABEL]?.split('/') ?? [];
    if (Action === 'exec_die' && Actor.Attributes['exitCode'] !== '0') return;
    const action = Action === 'start' || Action === 'die' ? Action : 'passed';
    const container = { id: Actor.ID, service, host, docker };
    this.#events.getOrInsert(project, []).push({ container, action, timeNano });
  }

  events(project: string): readonly ContainerEvent[] {
    return this.#events.get(project) ?? [];
  }

  running(project: string): readonly Container[] {
    const running = new Map<string, Container>();
    for (const { container, action } of this.events(project)) {
      if (action === 'start') running.set(container.id, container);
      else if (action === 'die') running.delete(container.id);
    }
    return [...running.values()];
  }

  forget(project: string): void {
    this.#events.delete(project);
  }
}

/** Asks the engine, because its events arrive later. */
export const isRunning = async ({ docker, id }: Container): Promise<boolean> =>
  (await docker.listContainers({ filters: { id: [id], status: ['running'] } })).length > 0;

/** Runs a script in the container as its user, and returns both outputs. */
export async function runIn({ docker, id }: Container, script: string): Promise<string> {
  const exec = await docker
    .getContainer(id)
    .exec({ Cmd: ['sh', '-c', script], AttachStdout: true, AttachStderr: true });
  const frames = await buffer(await exec.start({}));
  let output = '';
  // Each frame has a header of 8 bytes, which ends with its length.
  for (let at = 0; at < frames.length;) {
    const end = at + 8 + frames.readUInt32BE(at + 4);
    output += frames.toString('utf8', at + 8, end);
    at = end;
  }
  return output;
}

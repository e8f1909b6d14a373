/** A developer's machine in a lab: a Docker Engine, a project directory and a cache, in a network namespace. */
import { rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BUILDX_DIRECTORY } from '../docker-clients/clients.ts';
import type { DockerEngine, EngineOptions } from './dockerd.ts';
import type { Lab } from './lab.ts';
import { tryRun } from './run.ts';

export const ENGINES = {
  classic: {},
  containerd: { flags: ['--feature=containerd-snapshotter', '--storage-driver=overlayfs'] },
  '20.10': { version: '20.10' },
} as const satisfies Record<string, Pick<EngineOptions, 'flags' | 'version'>>;

export class BuildMachine {
  readonly engine: DockerEngine;
  readonly project: string;
  /** Put before a command, it runs in the project, beside the engine. */
  readonly prefix: readonly [string, ...string[]];
  readonly #cache: string;

  private constructor(lab: Lab, engine: DockerEngine, inside: readonly string[], isOld: boolean) {
    this.engine = engine;
    this.project = lab.folder('project');
    this.#cache = lab.folder('cache');
    const plugin = 'docker-buildx';
    symlinkSync(join(BUILDX_DIRECTORY, plugin), join(lab.folder('config/cli-plugins'), plugin));
    this.prefix = [
      'env',
      `--chdir=${this.project}`,
      `SKEIN_SOCKET=${lab.controlSocket}`,
      `DOCKER_HOST=unix://${engine.socketPath}`,
      `DOCKER_CONFIG=${lab.folder('config')}`,
      `DOCKER_BUILDKIT=${isOld ? 0 : 1}`,
      `XDG_CACHE_HOME=${this.#cache}`,
      ...inside,
    ];
  }

  /** Also starts the lab's manager. */
  static async start(lab: Lab, kind: keyof typeof ENGINES): Promise<BuildMachine> {
    const [{ engine, namespace }] = await Promise.all([
      lab.startEngine('engine', ENGINES[kind]),
      lab.startManager(),
    ]);
    return new BuildMachine(lab, engine, namespace.prefix, kind === '20.10');
  }

  write(name: string, content: string | Buffer): void {
    writeFileSync(join(this.project, name), content);
  }

  clearCache(): void {
    rmSync(this.#cache, { recursive: true, force: true });
  }

  /** Returns both outputs. @throws Error if the command fails */
  async run(...command: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await tryRun(...this.prefix, ...command);
    if (code !== 0) throw new Error(`${command.join(' ')}: exit code ${code}\n${stdout}${stderr}`);
    return stderr + stdout;
  }
}

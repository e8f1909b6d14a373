/** A laptop and the server `h1`, for projects that each have a directory and a stack of their own. */
import assert from 'node:assert/strict';
import { LabNetwork } from './lab-network.ts';
import { bootLaptop, SETUP } from './laptop.ts';
import type { SshHost } from './ssh-hosts.ts';
import type { Undo } from './undo.ts';

export type Project = {
  /** Works in the project's directory, which has `./skein`. */
  readonly laptop: Pick<SshHost, 'sh' | 'try' | 'write'>;
  readonly server: SshHost;
  /** Runs `skein` in the project, and returns both outputs. It must exit with 0. */
  readonly skein: (...words: readonly string[]) => Promise<string>;
  /** Boots a server, and adds it as a worker. */
  readonly addNode: (name: string) => Promise<SshHost>;
};

/** Returns the function that opens a directory of the laptop. The servers have the image `redis`, and the laptop also `busybox`. */
export async function bootForProjects(
  undo: Undo,
): Promise<(directory: string) => Promise<Project>> {
  const lab = await bootLaptop(undo, new LabNetwork(undo), {
    stack: 'app',
    images: ['busybox', 'redis'],
  });
  async function setUp(name: string, ...command: readonly string[]): Promise<SshHost> {
    const host = await lab.addServer(name, 'redis');
    await lab.skein(...command, `ssh://root@${host.address}`, ...SETUP);
    return host;
  }
  const server = await setUp('h1', 'cluster', 'init');

  return async (directory) => {
    await lab.laptop.sh('mkdir -p "$1"; test -e "$1/skein" || cp skein "$1"', directory);
    const laptop: Project['laptop'] = {
      sh: (script, ...args) => lab.laptop.sh(`cd ${directory}\n${script}`, ...args),
      try: (...command) => lab.laptop.try('env', `--chdir=${directory}`, ...command),
      write: (path, ...rest) => lab.laptop.write(`${directory}/${path}`, ...rest),
    };
    async function skein(...words: readonly string[]): Promise<string> {
      const { code, stdout, stderr } = await laptop.try('./skein', ...words);
      if (code === 0) return stderr + stdout;
      return assert.fail(`skein ${words.join(' ')}\n${stderr}${stdout}${await lab.describe()}`);
    }
    return { laptop, server, skein, addNode: (name) => setUp(name, 'node', 'add') };
  };
}

/** A project's directory and a control socket, for running commands as they are typed. */
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Config } from '@oclif/core';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { COMMANDS } from '../index.ts';

const config = await Config.load(join(import.meta.dirname, '..', '..', '..', '..'));

type Name = Extract<
  keyof typeof COMMANDS,
  | `${'stack' | 'service' | 'task' | 'volume' | 'network' | 'config' | 'env'}:${string}`
  | 'build'
  | 'deploy'
  | 'events'
  | 'rollback'
  | 'cp'
  | 'exec'
  | 'logs'
  | 'run'
>;

export async function openProject(socket?: string) {
  const directory = await mkdtempDisposable(join(tmpdir(), 'skein-project-'));
  const write = async (name: string, text: string): Promise<string> => {
    await writeFile(join(directory.path, name), text);
    return join(directory.path, name);
  };
  const run = async (name: Name, words: readonly string[] = [], terminal = new FakeTerminal()) => {
    const Command = await COMMANDS[name]();
    const command = new Command(
      [...(socket === undefined ? [] : ['--socket', socket]), ...words],
      config,
    );
    command.terminal = terminal;
    await command.run();
    return terminal;
  };
  const deploy = async (text: string, ...words: readonly string[]) =>
    run('stack:deploy', [
      '-c',
      await write('compose.yaml', text),
      '--resolve-image=never',
      ...words,
    ]);
  return {
    path: directory.path,
    write,
    run,
    deploy,
    [Symbol.asyncDispose]: () => directory.remove(),
  };
}

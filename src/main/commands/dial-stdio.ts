/** `skein dial-stdio`: the remote end of an `ssh://` connection. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { hostname } from 'node:os';
import { isSea } from 'node:sea';
import { Command, Flags } from '@oclif/core';
import { whyOf } from '../../shared/kit/why.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';
import { socketFlag } from '../cli/base-commands/client-command.ts';
import { CommandError } from '../cli/command-error.ts';
import { passThrough } from '../cli/terminal/terminal.ts';
import { Channel } from '../cluster/rpc/client.ts';
import { LOGIN_MARKER, STDIO_MARKER } from '../cluster/ssh/dialer.ts';
import { lastLines } from '../cluster/ssh/failures.ts';
import { userName } from '../cluster/ssh/user-name.ts';

export class DialStdioCommand extends Command {
  static override summary = "Connect standard input and output to this host's control socket";
  static override hidden = true;
  static override flags = {
    ...socketFlag,
    as: Flags.string({ description: 'Limit the connection to the rights of this token' }),
    key: Flags.string({
      description: 'Fingerprint of the SSH key that the token must have',
      dependsOn: ['as'],
    }),
  };

  async run(): Promise<void> {
    // Contexts do not apply: the client has chosen this host.
    const { socket: path, as: name, key: sshKey = '' } = (await this.parse(DialStdioCommand)).flags;
    const socket = connect({ path });
    try {
      await once(socket, 'connect');
    } catch (error) {
      const code: unknown = error instanceof Error ? Reflect.get(error, 'code') : undefined;
      if (code === 'EACCES' && process.getuid?.() !== 0) {
        return withSudo(path, name === undefined ? [] : ['--as', name, '--key', sshKey]);
      }
      throw new CommandError(
        code === 'ENOENT' || code === 'ECONNREFUSED'
          ? `no Skein node is running on ${hostname()} (nothing listens at ${path}); check "systemctl status skein-manager" there`
          : `cannot open ${path}: ${whyOf(error)}`,
      );
    }
    if (name === undefined) return join(socket);
    socket.destroy();
    return joinAsToken(path, name, sshKey);
  }
}

/** The client's bytes never reach the control socket, so a manager that knows no such call gives it nothing. */
async function joinAsToken(controlSocket: string, name: string, sshKey: string): Promise<void> {
  using channel = new Channel({ to: 'socket', path: controlSocket });
  try {
    for await (const { path } of channel.service('TokenSockets').Open({ name, sshKey })) {
      const socket = connect({ path });
      await once(socket, 'connect');
      // A manager that is killed would leave the file behind.
      await Promise.all([rm(path, { force: true }), join(socket)]);
      return;
    }
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    throw new CommandError(
      error.code === Code.UNIMPLEMENTED
        ? `cannot connect with token ${name}: ${hostname()} is a worker, or is locked`
        : error.message,
    );
  }
}

async function join(socket: Socket): Promise<void> {
  const { stdin, stdout } = process;
  // The client reports a broken connection.
  for (const stream of [stdin, stdout, socket]) stream.on('error', () => socket.destroy());
  const closed = new Promise((resolve) => void socket.once('close', resolve));
  const login = process.env['SUDO_USER'] ?? userName();
  await passThrough(Buffer.from(`${LOGIN_MARKER}${login}\n${STDIO_MARKER}`));
  stdin.pipe(socket).pipe(stdout);
  await closed;
  stdin.destroy();
}

async function withSudo(path: string, flags: readonly string[]): Promise<void> {
  const self = isSea() ? [process.execPath] : process.argv.slice(0, 2);
  const child = spawn('sudo', ['-n', ...self, 'dial-stdio', '--socket', path, ...flags], {
    stdio: ['inherit', 'inherit', 'pipe'],
  });
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  const code = await new Promise<number | null>((resolve) => {
    child.once('close', resolve).once('error', () => {
      stderr = 'sudo is not installed';
      resolve(1);
    });
  });
  if (code === 0) return;
  const [reason = `sudo exited with code ${code}`] = lastLines(stderr, 1);
  if (reason.startsWith('Error: ')) throw new CommandError(reason.slice('Error: '.length));
  throw new CommandError(
    `permission denied on ${path}; log in as root, or as a user who may run sudo without a password (${reason})`,
  );
}

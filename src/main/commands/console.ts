/** `skein console`. */
import { hostname } from 'node:os';
import { Flags } from '@oclif/core';
import {
  type ConsoleLogin,
  createConsoleLogin,
  endConsoleSessions,
} from '../../shared/client/console.ts';
import { shellQuote } from '../../shared/kit/shell-quote.ts';
import { openBrowser } from '../cli/browser.ts';
import { ClientCommand } from '../cli/base-commands/client-command.ts';
import { withCluster, withRemote } from '../cli/connection.ts';
import { isRemoteSocket, remoteOf } from '../cli/remote/selection.ts';
import { openTunnel } from '../cluster/ssh/tunnel.ts';

type OpenFlags = { readonly format: string; readonly print: boolean };

function tunnelHint({ host, port }: ConsoleLogin): string {
  if (!/^(?:127\.|\[::1\])/.test(host)) return '';
  const forward = shellQuote(`${host}:${port}:${host}:${port}`.replace(/^127\.0\.0\.1:/, ''));
  return (
    'If your browser is on another machine, run this there first:\n\n' +
    `    ssh -N -L ${forward} ${shellQuote(hostname())}\n\n`
  );
}

export class ConsoleCommand extends ClientCommand {
  static override summary = 'Open the web console in a browser';
  static override description =
    'Logs the browser in as an admin for 12 hours. The address is valid once, for 60 seconds. ' +
    'Without a browser, the command prints the address and how to reach it through SSH. ' +
    "For a remote cluster, it forwards a local port to the manager's console until Ctrl-C.";

  static override examples = [
    '<%= config.bin %> <%= command.id %>',
    '<%= config.bin %> <%= command.id %> --print',
  ];

  static override flags = {
    print: Flags.boolean({ description: 'Only print the address' }),
    'logout-all': Flags.boolean({
      description: 'End every session that this command has started, on all managers',
      exclusive: ['print'],
    }),
    format: Flags.string({
      description: 'Output format; json opens no browser',
      options: ['text', 'json'],
      default: 'text',
    }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(ConsoleCommand);
    const isJson = flags.format === 'json';
    if (flags['logout-all']) {
      const ended = await withCluster(flags.socket, endConsoleSessions);
      const text = `Ended ${ended} ${ended === 1 ? 'session' : 'sessions'}.`;
      return this.print(isJson ? JSON.stringify({ ended }) : text);
    }
    const user = process.env['SUDO_USER'] ?? process.env['USER'] ?? '';
    if (isRemoteSocket(flags.socket)) return this.#forward(flags, user);
    const login = await withCluster(flags.socket, (cluster) => createConsoleLogin(cluster, user));
    await this.#open(login, flags, tunnelHint(login));
  }

  async #forward(flags: OpenFlags & { readonly socket: string }, user: string): Promise<void> {
    const { login, address } = await withRemote(
      await remoteOf(flags.socket),
      async (cluster, reached) => ({
        login: await createConsoleLogin(cluster, user),
        address: reached().address,
      }),
    );
    using tunnel = await openTunnel(address, `${login.host}:${login.port}`, (reason) =>
      this.terminal.err(`Warning: cannot reach the console through ${address.text}: ${reason}\n`),
    );
    const stopped = Promise.withResolvers<void>();
    for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => stopped.resolve());
    const url = new URL(login.url);
    url.host = `127.0.0.1:${tunnel.port}`;
    this.terminal.err(
      `Forwarding ${url.host} to the console of ${address.text}. Press Ctrl-C to stop.\n`,
    );
    await this.#open({ ...login, url: url.href }, flags, '');
    await stopped.promise;
  }

  /** @param hint how to reach the address from another machine */
  async #open(login: ConsoleLogin, flags: OpenFlags, hint: string): Promise<void> {
    if (flags.format === 'json') return this.print(JSON.stringify({ url: login.url }));
    if (flags.print) return this.print(login.url);
    if (login.tls === 'node') {
      this.terminal.err(
        'The manager presents its node certificate, so the browser will warn. To avoid that, start it with --console-cert.\n',
      );
    }
    const isOpen = await openBrowser(login.url);
    this.terminal.err(
      isOpen
        ? 'Opened the console in your browser. If no page appears, use this address within 60 seconds:\n\n'
        : `Cannot open a browser here. ${hint}Open this address within 60 seconds:\n\n`,
    );
    this.print(login.url);
  }
}

/** `skein cluster unlock`: lets a locked manager start. */
import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import type { Terminal } from '../../cli/terminal/terminal.ts';
import { unlockKeyOf } from '../../cli/keys/unlock-key.ts';
import { secretText } from '../../cli/keys/secret-file.ts';

export class ClusterUnlockCommand extends ClientCommand {
  static override summary = 'Unlock a manager after a restart';
  static override description =
    'Prompts for the unlock key, or reads it from standard input. There is no flag for the ' +
    'key, because other users could see it in the process list.';

  static override examples = [
    '<%= config.bin %> <%= command.id %>',
    '<%= config.bin %> <%= command.id %> < KEY-FILE',
  ];

  async run(): Promise<void> {
    const { flags } = await this.parse(ClusterUnlockCommand);
    const text = process.stdin.isTTY
      ? await asked(this.terminal)
      : secretText('the unlock key', await this.terminal.read());
    const unlockKey = unlockKeyOf(text);
    await withCluster(flags.socket, ({ operations }) => operations.Unlock({ unlockKey }));
    this.print('The manager is unlocked and is starting.');
  }
}

/** Prompts for the key without echo. */
async function asked({ err }: Terminal): Promise<string> {
  err('Unlock key: ');
  const nowhere = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: process.stdin, output: nowhere, terminal: true });
  try {
    return await lines.question('');
  } finally {
    lines.close();
    err('\n');
  }
}

/** `skein dns resume`. */
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withDns } from '../../cli/dns/connection.ts';

export class DnsResumeCommand extends ClientCommand {
  static override summary = 'Let a restored cluster change DNS records again';
  static override description =
    'After "skein cluster restore" the DNS providers are read-only, so that a copy of a cluster cannot take the ' +
    "original's visitors. Run this only if the original is gone.";

  async run(): Promise<void> {
    const { flags } = await this.parse(DnsResumeCommand);
    const { zones } = await withDns(flags.socket, ({ dns }) => dns.ResumeProviders({}));
    this.print(
      zones.length === 0
        ? 'No DNS provider is read-only.'
        : `Resumed changes to ${zones.join(', ')}. Follow them with "skein dns ls".`,
    );
  }
}

/** `skein cert renew`. */
import {
  renewCertificate,
  settledCertificates,
} from '../../../shared/client/routes/certificates.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { waitFlags } from '../../cli/service/flags.ts';
import { timeoutMsOf } from '../../cli/rollout/wait.ts';

export class CertRenewCommand extends ClientCommand {
  static override summary = 'Order a new certificate for a host now';
  static override description =
    'Skein renews certificates by itself. Use this command to retry at once after you have ' +
    "fixed a DNS record or a firewall, or to replace a key. Each order counts against the authority's rate limits.";

  static override args = { host: argument('Host name of a route') };
  static override flags = { detach: waitFlags.detach, timeout: waitFlags.timeout };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(CertRenewCommand);
    const timeoutMs = timeoutMsOf(flags.timeout) || Infinity;
    await withCluster(flags.socket, async (cluster) => {
      const host = await renewCertificate(cluster, args.host);
      if (flags.detach) return this.print(host);
      const [status] = await settledCertificates(
        cluster,
        ({ name, source, hosts }) => name === host && source !== 'user' && hosts.length > 0,
        timeoutMs,
      );
      if (status?.pending === true) {
        throw new CommandError(
          `the order for ${host} is still in progress; see "skein cert ls"`,
          ExitCode.TIMEOUT,
        );
      }
      if (status?.error !== '') {
        throw new CommandError(
          `cannot renew certificate ${host}: ${status?.error ?? 'no route uses it any more'}`,
        );
      }
      const until = new Date(status.notAfterMs).toISOString().slice(0, 10);
      return this.print(`Renewed certificate ${host}, valid until ${until}.`);
    });
  }
}

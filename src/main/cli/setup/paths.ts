/** Tests the path from one host to another, and opens it in ufw if that is what blocks it (SET32, SET34). */
import { hasClientCode } from '../../../shared/client/errors.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { addressToward } from './address-choice.ts';
import { type Host, sourceTo } from './host-network.ts';
import { MANAGER_PORT, MESH_PORT } from './obstacles.ts';
import { type Path, tcpFailure, udpFailure, ufwRule } from './path-causes.ts';
import { type Endpoint, probeTcp, probeUdp, type TcpOutcome } from './ports.ts';

export type PortResult = {
  /** Such as `TCP 2377`. */
  readonly port: string;
  readonly state: 'open' | 'closed' | 'untested';
  /** The cause and the fix, unless the port is open. */
  readonly line: string;
  /** For a port that was tested and may be closed: all those that its rule in ufw would open. */
  readonly rulePorts?: readonly string[];
};

export const closedLines = (results: readonly PortResult[]): readonly string[] =>
  results.filter(({ state }) => state === 'closed').map(({ line }) => line);

export class Paths {
  readonly #opensUfw: boolean;
  readonly #report: (line: string) => void;

  constructor(opensUfw: boolean, report: (line: string) => void) {
    this.#opensUfw = opensUfw;
    this.#report = report;
  }

  /** @param isListening false before the node starts, when a refusal is the expected answer */
  async tcp(
    from: Host,
    to: Host | undefined,
    endpoint: Endpoint,
    isListening = true,
  ): Promise<PortResult> {
    const port = `TCP ${endpoint.port}`;
    let cause = 'that needs bash and timeout';
    const probe = async (): Promise<TcpOutcome> => {
      const found = await probeTcp(from.shell, endpoint);
      return found === 'refused' && !isListening ? 'open' : found;
    };
    const outcome = await probe().catch((error: unknown): TcpOutcome => {
      if (!hasClientCode(error, 'failed')) throw error;
      cause = whyOf(error);
      return 'untested';
    });
    if (outcome === 'open') return { port, state: 'open', line: '' };
    if (outcome === 'untested') {
      const line = `${port} from ${from.name} to ${endpoint.host} could not be tested: ${cause}`;
      return { port, state: 'untested', line };
    }
    const path = await this.#pathOf(from, to, endpoint);
    // A worker needs the managers' port when it is promoted.
    const ports = [MANAGER_PORT, MESH_PORT, endpoint.port];
    const rulePorts = ports.map((each) => `TCP ${each}`);
    return (await this.#allow(path, 'tcp', ports, async () => (await probe()) === 'open'))
      ? { port, state: 'open', line: '' }
      : { port, state: 'closed', line: tcpFailure(path, outcome), rulePorts };
  }

  async udp(
    from: Host,
    to: Host,
    host: string,
    ports: readonly number[],
  ): Promise<readonly PortResult[]> {
    const probe = () => probeUdp(from.shell, to.shell, host, ports);
    try {
      let outcomes = await probe();
      const count = (wanted: string): number =>
        [...outcomes.values()].filter((each) => each === wanted).length;
      // The receiver may only just have learned of a new node.
      if (count('senders') + count('network') > 0) outcomes = await probe();
      if (count('open') === ports.length)
        return ports.map((port) => ({ port: `UDP ${port}`, state: 'open', line: '' }));
      const path = await this.#pathOf(from, to, { host, port: 0 });
      const dropped = count('firewall');
      if (dropped > 0) {
        await this.#allow(path, 'udp', ports, async () => {
          outcomes = await probe();
          return count('firewall') < dropped;
        });
      }
      return Array.from(outcomes, ([port, outcome]) => ({
        port: `UDP ${port}`,
        state: outcome === 'open' ? 'open' : 'closed',
        line: outcome === 'open' ? '' : udpFailure({ ...path, endpoint: { host, port } }, outcome),
        rulePorts: ports.map((each) => `UDP ${each}`),
      }));
    } catch (error) {
      if (!hasClientCode(error, 'failed')) throw error;
      const line = `UDP from ${from.name} to ${host} could not be tested: ${whyOf(error)}`;
      return ports.map((port) => ({ port: `UDP ${port}`, state: 'untested', line }));
    }
  }

  async #pathOf(from: Host, to: Host | undefined, endpoint: Endpoint): Promise<Path> {
    const source = addressToward(from, endpoint.host, await sourceTo(from, endpoint.host));
    // Only root can see that ufw is active.
    const isUfwTried = this.#opensUfw && to?.firewall === 'ufw' && to !== from;
    return { from, to, endpoint, source, isUfwTried };
  }

  /** Adds a rule after the user's own, and keeps it only if it helps. Returns whether it did. */
  async #allow(
    { to, source, isUfwTried }: Path,
    protocol: 'tcp' | 'udp',
    ports: readonly number[],
    helps: () => Promise<boolean>,
  ): Promise<boolean> {
    if (isUfwTried !== true || to === undefined || source === undefined) return false;
    const rule = ufwRule(protocol, source, ports);
    // ufw would replace a rule that differs only in its action or comment.
    const same = `from ${source} to any port ${rule.split(' ').at(-1)} proto ${protocol}`;
    const output = await to.shell(
      `ufw show added | grep -qF '${same}' || ufw ${rule} comment skein`,
      'add a rule to ufw',
    );
    if (!output.includes('Rule added')) return false;
    const hasHelped = await helps();
    if (hasHelped) this.#report(`ran on ${to.name}: ufw ${rule}`);
    else await to.shell(`ufw delete ${rule}`, 'delete a rule of ufw');
    return hasHelped;
  }
}

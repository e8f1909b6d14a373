/** `node promote` and `node demote`: ask for a role, then wait until the node has it or say what it waits for. */
import type { Interfaces } from '@oclif/core';
import type { Node } from '../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../shared/wire/gen/types.ts';
import { RpcError } from '../../shared/rpc/errors.ts';
import { askForRole, untilRole, type Wait } from '../../shared/client/nodes/roles.ts';
import { ClientCommand } from './base-commands/client-command.ts';
import { asCommandError, combined, CommandError, ExitCode } from './command-error.ts';
import type { Cluster } from '../../shared/client/cluster.ts';
import { withCluster } from './connection.ts';
import { findNode } from '../../shared/client/lookup.ts';
import { waitFlags } from './service/flags.ts';
import { timeoutMsOf } from './rollout/wait.ts';
import { twoManagersWarning } from './present/cluster-status.ts';
import { type HostChange, recordHosts } from './remote/context-hosts.ts';
import { accessWarnings, newManagerWarnings } from './hosts/key-access.ts';

const CALL = { timeoutMs: 5000 } as const;

export abstract class RoleCommand extends ClientCommand {
  static override strict = false;
  static override flags: Interfaces.FlagInput = {
    detach: waitFlags.detach,
    timeout: { ...waitFlags.timeout, default: '1m' },
  };

  protected abstract readonly role: NodeRole;

  async run(): Promise<void> {
    const { flags: own, baseFlags, args } = this.ctor;
    const { argv, flags } = await this.parse({ flags: own, baseFlags, args, strict: false });
    if (argv.length === 0) throw new CommandError('specify at least one node', ExitCode.USAGE);
    const timeoutMs = timeoutMsOf(String(flags['timeout']));
    const interrupted = new AbortController();
    const onInterrupt = (): void => interrupted.abort();
    process.once('SIGINT', onInterrupt);
    try {
      const wait = { timeoutMs, signal: interrupted.signal };
      const socket = String(flags['socket']);
      await withCluster(socket, (cluster) =>
        this.#changeAll(
          cluster,
          socket,
          argv.map(String),
          flags['detach'] === true ? undefined : wait,
        ),
      );
    } catch (error) {
      if (!interrupted.signal.aborted) throw error;
      const text = 'the wait was interrupted; the role change continues in the cluster';
      throw new CommandError(text, ExitCode.INTERRUPTED);
    } finally {
      process.off('SIGINT', onInterrupt);
    }
  }

  /** Each by itself, so that one failure spares the others; the node that answers comes last. */
  async #changeAll(
    cluster: Cluster,
    socket: string,
    references: readonly string[],
    wait: Wait | undefined,
  ): Promise<void> {
    const { control, operations } = cluster;
    const { manager } = await operations.Status({}, CALL);
    const managers = new Set(manager.members.map(({ nodeId }) => nodeId));
    const role = this.role === NodeRole.MANAGER ? 'manager' : 'worker';
    const failures: CommandError[] = [];
    let notes = '';
    const changes: HostChange[] = [];
    const nodes = new Map<string, Node>();
    for (const reference of references) {
      try {
        nodes.set(reference, await findNode(control, reference));
      } catch (error) {
        failures.push(failureOf(error));
      }
    }
    const isOwn = ({ id }: Node): boolean => id === manager.nodeId;
    const report = (line: string): void => this.terminal.err(`${line}\n`);
    const inOrder = [...nodes].toSorted(([, a], [, b]) => Number(isOwn(a)) - Number(isOwn(b)));
    if (role === 'worker') this.terminal.err(await accessWarnings(cluster, [...nodes.values()]));
    for (const [reference, node] of inOrder) {
      try {
        const subject = { reference, node, role: this.role, isOwn: isOwn(node) };
        await askForRole(control, subject, report);
        if (wait !== undefined) await untilRole(cluster, subject, wait, report);
        this.print(reference);
        if (role === 'manager') managers.add(node.id);
        else managers.delete(node.id);
        changes.push({ node, role });
        // At once, because the wait for the next node may be interrupted.
        notes = await recordHosts(socket, changes);
      } catch (error) {
        if (wait?.signal.aborted === true) throw error;
        failures.push(failureOf(error));
      }
    }
    if (role === 'manager' && wait !== undefined) {
      const promoted = changes.map(({ node }) => node.id);
      notes += await newManagerWarnings(cluster, promoted);
    }
    this.terminal.err(notes);
    if (managers.size !== manager.members.length)
      this.terminal.err(twoManagersWarning(managers.size));
    if (failures.length > 0) throw combined(failures);
  }
}

/** @throws what is no failure of the node's */
function failureOf(error: unknown): CommandError {
  const known = asCommandError(error);
  if (known !== undefined) return known;
  if (error instanceof RpcError) return new CommandError(error.message);
  throw error;
}

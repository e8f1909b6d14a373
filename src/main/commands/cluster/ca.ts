/** `skein cluster ca`: shows or rotates the root CA. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Flags } from '@oclif/core';
import type { Cluster } from '../../../shared/wire/gen/objects.ts';
import type { CAConfig } from '../../../shared/wire/gen/types.ts';
import { NodeRole, NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { isOf, issuerOf } from '../../cluster/ca/rotation.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode, reading } from '../../cli/command-error.ts';
import type { Control } from '../../../shared/client/cluster.ts';
import { withCluster } from '../../cli/connection.ts';
import { EXTERNAL_CA, externalCasOf } from '../../cli/flags/external-cas.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import { waitFlags } from '../../cli/service/flags.ts';
import { timeoutMsOf } from '../../cli/rollout/wait.ts';
import { Code, retryingConflicts, RpcError, unless } from '../../../shared/rpc/errors.ts';
import { pemFile } from '../../cli/keys/secret-file.ts';
import { validTokensText } from '../../cli/present/tokens.ts';
import { realEnv } from '../../env.ts';

const POLL_MS = 500;
const CALL = { timeoutMs: 5000 } as const;
const NAMES_MAX = 5;

const pemOf = ({ rootCa }: Cluster): string => Buffer.from(rootCa.caCert).toString().trimEnd();

export class ClusterCaCommand extends ClientCommand {
  static override summary = "Print or rotate the cluster's root CA certificate";
  static override description =
    'With --rotate, every node gets a certificate from a new root CA while the cluster keeps ' +
    'running. The old root CA and the join tokens are then invalid. Workers that are down get ' +
    'their certificates when they return. A manager that is down blocks the rotation. ' +
    'API tokens and their SSH keys stay valid, and are listed.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> > root.pem',
    '<%= config.bin %> <%= command.id %> --rotate',
  ];

  static override flags = {
    rotate: Flags.boolean({ description: 'Replace the root CA and reissue all node certificates' }),
    'ca-cert': Flags.string({
      description:
        'With --rotate, PEM file with the new root CA certificate (default: generate a new root CA)',
      dependsOn: ['rotate'],
    }),
    'ca-key': Flags.string({
      description:
        "With --ca-cert, PEM file with the certificate's private key; omit it if an external CA " +
        'holds the key',
      dependsOn: ['rotate', 'ca-cert'],
    }),
    'external-ca': Flags.string({ ...EXTERNAL_CA, dependsOn: ['rotate'] }),
    detach: Flags.boolean({
      char: 'd',
      description: 'Exit without waiting for the rotation to finish',
    }),
    quiet: Flags.boolean({ char: 'q', description: 'Do not print progress or the certificate' }),
    timeout: waitFlags.timeout,
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(ClusterCaCommand);
    const timeoutMs = timeoutMsOf(flags.timeout);
    const { 'ca-cert': cert, 'ca-key': key } = flags;
    const given = {
      // Byte for byte, because join tokens contain its digest.
      signingCaCert:
        cert === undefined
          ? new Uint8Array()
          : reading(`--ca-cert ${cert}`, () => readFileSync(cert)),
      signingCaKey: Buffer.from(key === undefined ? '' : await pemFile('ca-key', key)),
      ...(flags['external-ca'] && { externalCas: externalCasOf(flags['external-ca']) }),
    };
    await withCluster(flags.socket, async ({ control, tokens }) => {
      if (flags.rotate) {
        await retryingConflicts(() => begin(control, given));
        if (!flags.detach) await this.#untilRotated(control, timeoutMs, flags.quiet);
        const listed = await unless(Code.UNIMPLEMENTED, tokens.ListTokens({}));
        this.terminal.err(validTokensText(listed?.tokens ?? [], realEnv.nowMs()));
        if (flags.detach) return;
      }
      if (!flags.quiet) this.print(pemOf(await theCluster(control)));
    });
  }

  async #untilRotated(control: Control, timeoutMs: number, isQuiet: boolean): Promise<void> {
    const beganMs = performance.now();
    for (let reported = ''; ;) {
      const text = await progressOf(control);
      if (text === undefined) return;
      if (text !== reported && !isQuiet) this.terminal.err(`${text}\n`);
      reported = text;
      if (timeoutMs > 0 && performance.now() - beganMs >= timeoutMs) {
        const more = 'the rotation continues in the background';
        throw new CommandError(`timed out: ${text}; ${more}`, ExitCode.TIMEOUT);
      }
      await sleep(POLL_MS);
    }
  }
}

async function begin(control: Control, given: Partial<CAConfig>): Promise<void> {
  const { id, meta, spec } = await theCluster(control);
  const forceRotate = spec.caConfig.forceRotate + 1;
  const caConfig = { ...spec.caConfig, ...given, forceRotate };
  const update = { clusterId: id, clusterVersion: meta.version, spec: { ...spec, caConfig } };
  await control.UpdateCluster(update, CALL);
}

/** Which nodes have no certificate of the new root yet; undefined once the rotation has ended. */
async function progressOf(control: Control): Promise<string | undefined> {
  try {
    const { rootCa } = await theCluster(control);
    if (rootCa.rootRotation === undefined) return undefined;
    const { nodes } = await control.ListNodes({}, CALL);
    const issuer = issuerOf(rootCa);
    const behind = nodes.filter((node) => !isOf(node, issuer));
    const named = behind.slice(0, NAMES_MAX).map(({ id, description, status, role }) => {
      const isAway = status.state === NodeStatusState.DOWN && role === NodeRole.MANAGER;
      return `${description?.hostname || id}${isAway ? ' (down: start or remove it)' : ''}`;
    });
    const rest = behind.length > NAMES_MAX ? ` and ${behind.length - NAMES_MAX} more` : '';
    const done =
      `${nodes.length - behind.length} of ${nodes.length} nodes have a certificate from the new ` +
      'root CA';
    return behind.length === 0 ? done : `${done}; waiting for ${named.join(', ')}${rest}`;
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    return `the manager is not responding (${error.goText})`;
  }
}

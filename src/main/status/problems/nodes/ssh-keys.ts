/** Managers on which the SSH key of a token does not work as it should (TOK26). */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { printable } from '../../../../shared/restic/output.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { SshHost } from '../../../../shared/wire/gen/tokens.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import { sshHostOf, staysManager } from '../../../cluster/ssh/stored.ts';
import type { ProblemsContext } from '../context.ts';
import type { Finding, Found, ProblemSource } from '../source.ts';
import { GRACE_MS } from '../windows.ts';

const NAMED_MAX = 5;

const tokensText = (names: readonly string[]): string =>
  `token ${names.slice(0, NAMED_MAX).join(', ')}${names.length > NAMED_MAX ? ' and more' : ''}`;

function findingOf({ error, unknownKeys, unlimitedKeys }: SshHost): Finding | undefined {
  const code = 'ssh-keys';
  const again = 'create it again with "skein token create --ssh-key"';
  if (error !== '') {
    const reason = `cannot install the SSH keys of tokens: ${printable(error)}`;
    return { code, reason, command: skeinCommand('token', 'ls') };
  }
  const [token] = [...unlimitedKeys, ...unknownKeys];
  if (token === undefined) return undefined;
  const reason =
    unlimitedKeys.length > 0
      ? `the SSH key of ${tokensText(unlimitedKeys)} has another line in authorized_keys there, so the token does not limit it; delete that line, or remove the token`
      : `lacks the SSH key of ${tokensText(unknownKeys)}, which the cluster has not stored; remove the token and ${again}`;
  return { code, reason, command: skeinCommand('token', 'rm', token) };
}

const notSetUp = ({ status }: Node): Finding => ({
  code: 'ssh-keys',
  reason: 'does not install the SSH keys of tokens, because it was not set up over SSH',
  command: skeinCommand('node', 'add', `ssh://root@${status.addr || 'HOST'}`),
});

export function missingSshKeys({
  store,
  nowMs,
}: Pick<ProblemsContext, 'store' | 'nowMs'>): ProblemSource {
  let managers: readonly { node: Node; host: SshHost | undefined }[] | undefined;
  return {
    subject: "the tokens' SSH keys",
    ignoresTasks: true,
    onChanges: (changes) => {
      if (changes.some(({ kind }) => kind === 'node' || kind === 'resource')) managers = undefined;
    },
    read: () => {
      managers ??= store.view((view) =>
        [...view.nodes.all()]
          .filter((node) => staysManager(node) && node.status.state !== NodeStatusState.DOWN)
          .map((node) => ({ node, host: sshHostOf(view, node.id) })),
      );
      // In a cluster that was set up by hand, the operator adds the lines.
      const hasKeys = managers.some(
        ({ host }) => host !== undefined && host.accepted.length + host.unknownKeys.length > 0,
      );
      const found = managers.flatMap(({ node, host }): Found[] => {
        // A new manager needs time for its first report.
        const isLate = hasKeys && nowMs() - millisOf(node.meta.updatedAt) > GRACE_MS;
        const finding = host === undefined ? isLate && notSetUp(node) : findingOf(host);
        return finding
          ? [{ ...finding, kind: 'node', objectId: node.id, name: nodeName(node) }]
          : [];
      });
      return { found };
    },
  };
}

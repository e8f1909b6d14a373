/** What managers report about their SSH servers. */
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { SshHost } from '../../../shared/wire/gen/tokens.ts';
import { RecordKind } from '../store/record-kind.ts';
import type { View } from '../store/view.ts';

export const SSH_HOSTS = new RecordKind('ssh-host', SshHost, ({ nodeId }) => nodeId);

export const sshHostId = (nodeId: string): string => `ssh-${nodeId}`;

export const sshHostOf = (view: View, nodeId: string): SshHost | undefined =>
  SSH_HOSTS.get(view, sshHostId(nodeId))?.value;

export const staysManager = (node: Node | undefined): boolean =>
  node?.role === NodeRole.MANAGER && node.spec.desiredRole === NodeRole.MANAGER;

/** Messages that the lanes of several threads carry. */

/** The node's TLS identity, in PEM. A thread receives it at its start and after each renewal. */
export type IdentityMessage = {
  readonly t: 'identity';
  readonly nodeId: string;
  readonly clusterId: string;
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
};

/** The part of a node's identity that threads need. */
export type ThreadCredentials = {
  readonly nodeId: string;
  readonly organization: string;
  readonly credentials: Readonly<Record<'certificatePem' | 'keyPem' | 'rootPem', string>>;
};

export function identityMessage(identity: ThreadCredentials): IdentityMessage {
  const { certificatePem: cert, keyPem: key, rootPem: ca } = identity.credentials;
  return {
    t: 'identity',
    nodeId: identity.nodeId,
    clusterId: identity.organization,
    cert,
    key,
    ca,
  };
}

/** A line for the daemon log. Any thread may send it; its pool logs it and does not pass it to the owner. */
export type LogMessage = {
  readonly t: 'log';
  readonly level: 'info' | 'warn';
  readonly text: string;
  readonly fields: ReadonlyMap<string, unknown>;
};

export const logMessage = (
  level: LogMessage['level'],
  text: string,
  fields: object = {},
): LogMessage => ({
  t: 'log',
  level,
  text,
  fields: new Map(Object.entries(fields)),
});

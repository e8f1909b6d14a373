/** The cluster's settings and Skein's own records in the cluster spec. */
import { label } from './label.ts';

export const CLUSTER = {
  imageUnused: label('com.skein.image-unused', ['cluster'], {
    feature: 'image-unused',
    meaning:
      'Seconds after which nodes remove an unused image, or `never`. Set by `skein cluster update --image-unused`',
  }),
  imageKeep: label('com.skein.image-keep', ['cluster'], {
    feature: 'images',
    meaning:
      'How many unused [stored images](../reference/image-rules.md#list-and-remove-images) of each name are kept. Set by `skein cluster update --image-keep`',
  }),
  logKeep: label('com.skein.log-keep', ['cluster'], {
    feature: 'log-keep',
    meaning: 'How long nodes keep task logs, in seconds. Set by `skein cluster update --log-keep`',
  }),
  encryptNetworks: label('com.skein.encrypt-networks', ['cluster'], {
    feature: 'private-networks',
    meaning:
      'Which new networks are [encrypted](../networking/networks.md#encryption). Set by `skein cluster update --encrypt-networks`',
  }),
  meshAllow: label('com.skein.mesh-allow', ['cluster'], {
    feature: 'private-networks',
    meaning:
      'The [allowed senders](../networking/networks.md#allowed-senders) of the tunnel and mesh ports. Set by `skein cluster update --mesh-allow`',
  }),
  httpsRequestLog: label('com.skein.https.request-log', ['cluster'], {
    meaning: '`off` turns the [request log](../operate/logs.md#http-requests) off',
  }),
  httpsAcmeEmail: label('com.skein.https.acme-email', ['cluster'], {
    meaning:
      'The contact address of the ACME account, one of the [HTTPS settings](../reference/route-rules.md#lets-encrypt-and-other-acme-authorities) of `skein cluster update`',
  }),
  httpsAcmeDirectory: label('com.skein.https.acme-directory', ['cluster'], {
    meaning: 'The URL of the ACME directory',
  }),
  httpsAcmeCa: label('com.skein.https.acme-ca', ['cluster'], {
    meaning: "The root certificates for the ACME server's own certificate",
  }),
  httpsTrustedProxies: label('com.skein.https.trusted-proxies', ['cluster'], {
    meaning: 'The subnets of trusted proxies',
  }),
  httpsEntryNodes: label('com.skein.https.entry-nodes', ['cluster'], {
    meaning: 'The constraints that select the entry nodes',
  }),
  engineManagers: label('com.skein.engine-managers', ['cluster'], {
    meaning:
      '`allowed` if Docker Engines may be promoted. Set by `cluster update --engine-managers`',
  }),
  formerManagers: label('com.skein.former-managers', ['cluster'], {
    meaning:
      'The IDs of the Docker Engines that were managers before a takeover, for `takeover --back`',
  }),
  socketHandover: label('com.skein.socket-handover', ['cluster'], {
    meaning: 'The IDs of the services that a running takeover has yet to restart',
  }),
  handingBack: label('com.skein.handing-back', ['cluster'], {
    meaning:
      "`true` while `takeover --back` runs: new tasks on Docker Engines get the engine's socket",
  }),
  rotateNetworkKeys: label('com.skein.rotate-network-keys', ['cluster'], {
    feature: 'network-key-rotation',
    meaning: 'A pending `cluster update --rotate-network-keys`. The leader removes it',
  }),
  maintenance: label('com.skein.maintenance.', ['cluster'], {
    suffix: 'HOST',
    feature: 'route-options',
    meaning: 'The host serves a maintenance page',
  }),
};

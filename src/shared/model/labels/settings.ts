/** The labels that users may set directly. */
import { FIELD_LABELS } from './field-keys.ts';
import { label } from './label.ts';

export const SETTINGS = {
  bindMounts: label('com.skein.bind-mounts', ['service'], {
    feature: 'bind-mounts',
    needsFeature: (value: string) => value === 'pinned',
    value: '`pinned`, `unpinned`',
    meaning: '[`x-skein.bind_mounts`](mount-rules.md#the-service-stays-with-its-directory)',
  }),
  clientAddress: label('com.skein.client-address', ['service'], {
    deployer: true,
    feature: 'compose-defaults',
    needsFeature: (value: string) => value === 'keep',
    value: '`keep`, `hide`',
    meaning:
      "Whether tasks see [the client's address](../networking/published-ports.md#the-clients-address)",
  }),
  ...FIELD_LABELS,
  data: label('com.skein.data', ['service'], {
    deployer: true,
    feature: 'shared-data',
    needsFeature: (value: string) => value === 'shared',
    value: '`shared`',
    meaning: 'Replicas [share their data](../data/volumes.md#share-data-between-tasks)',
  }),
  defaults: label('com.skein.defaults', ['service'], {
    deployer: true,
    feature: 'compose-defaults',
    needsFeature: (value: string) => value === 'compose',
    value: '`compose`, `swarm`',
    meaning: '[Whose defaults](compose.md#composes-defaults-and-swarms-defaults) a deploy applies',
  }),
  dependsOn: label('com.skein.depends-on.', ['service'], {
    suffix: 'NAME',
    deployer: 'checked',
    feature: 'depends-on',
    value: '`started`, `healthy`, `completed`',
    meaning: '[`depends_on`](../deploy/jobs.md#dependencies)',
  }),
  dockerSocket: label('com.skein.docker-socket', ['service'], {
    feature: 'read-only-socket',
    // An unknown value counts as `read-only`.
    needsFeature: (value: string) => value !== 'cluster' && value !== 'engine',
    value: '`cluster`, `read-only`, `engine`',
    meaning:
      '[Which Docker socket](../operate/docker-tools.md#mount-the-docker-socket) a task gets',
  }),
  drain: label('com.skein.drain', ['service'], {
    deployer: true,
    value: 'A duration',
    meaning:
      "The time for [connections](port-rules.md#updates-and-failures) and [requests](route-rules.md#updates-and-failures) to end before a task's stop signal",
  }),
  exec: label('com.skein.exec', ['service'], {
    deployer: true,
    value: '`true`, `false`',
    meaning: '[`x-skein.exec`](../operate/exec.md#forbid-access-to-a-service)',
  }),
  logsStore: label('com.skein.logs.store', ['service'], {
    deployer: true,
    value: '`false`',
    meaning: '[`x-skein.logs.store`](../operate/logs.md#the-log-store)',
  }),
  metricsPort: label('com.skein.metrics.port', ['service'], {
    deployer: true,
    value: 'A port',
    meaning: '[`x-skein.metrics`](../operate/metrics.md#scrape-your-application)',
  }),
  metricsPath: label('com.skein.metrics.path', ['service'], {
    deployer: true,
    value: 'A URL path',
    meaning: '[`x-skein.metrics`](../operate/metrics.md#scrape-your-application)',
  }),
  peer: label('com.skein.peer', ['service'], {
    deployer: true,
    feature: 'peers',
    needsFeature: (value: string) => value === 'true',
    value: '`true`, `false`',
    meaning:
      '[Peers](network-rules.md#programs-that-compare-addresses) see each other under their virtual IPs',
  }),
  port: label('com.skein.port.', ['service'], {
    suffix: 'PORT/PROTOCOL',
    deployer: 'checked',
    feature: 'port-options',
    value: 'Options, separated by spaces',
    meaning: '[Port options](port-rules.md#port-options)',
  }),
  pull: label('com.skein.pull', ['service'], {
    deployer: true,
    value: '`always`, `missing`, `never`',
    meaning: '[`pull_policy`](image-rules.md#local-images)',
  }),
  rebalance: label('com.skein.rebalance', ['service'], {
    deployer: true,
    feature: 'rebalance',
    needsFeature: (value: string) => value === 'auto',
    value: '`auto`, `never`',
    meaning: '[`x-skein.rebalance`](../deploy/placement.md#rebalance-tasks)',
  }),
  route: label('com.skein.route.', ['service'], {
    suffix: 'NUMBER',
    deployer: 'checked',
    feature: 'http-routes',
    value: '`HOST[/PATH][:PORT][,OPTION=VALUE]`',
    meaning: 'A [route](route-rules.md#route-keys), by default to port 80',
  }),
  runtime: label('com.skein.runtime', ['service'], {
    deployer: ['docker', 'simulated'],
    value: '`docker`, `process`, `simulated`',
    meaning: 'Restricts the service to an [executor](executors.md)',
  }),
  schedule: label('com.skein.schedule', ['service'], {
    deployer: true,
    feature: 'schedule',
    value: 'A cron expression',
    meaning: '[`x-skein.schedule`](../deploy/jobs.md#scheduled-jobs)',
  }),
  startTimeout: label('com.skein.start-timeout', ['service'], {
    deployer: true,
    value: 'A duration',
    meaning: '[`x-skein.start_timeout`](deploy-rules.md#start-timeout)',
  }),
  unhealthy: label('skein.unhealthy', ['container'], {
    deployer: true,
    value: '`replace`',
    meaning: '[`x-skein.unhealthy`](health-check-rules.md#which-unhealthy-tasks-are-replaced)',
  }),
  updateDefaults: label('com.skein.update-defaults', ['service'], {
    deployer: true,
    value: '`routed`, `routed-action`, `order`, `routed-action,order`',
    meaning:
      'The [update defaults of routes](deploy-rules.md#order), or only their failure action or order',
  }),
  volumeMode: label('com.skein.volume.mode', ['mount'], {
    deployer: true,
    value: 'A [mode](../data/volumes.md#modes)',
    meaning: 'Applies unless a file or `volume update` has set one',
  }),
  publicAddr: label('com.skein.public-addr', ['node'], {
    value: 'IP addresses, or `none`',
    meaning: '[`--public-addr`](../operate/node-addresses.md#public-addresses)',
  }),
  formerManager: label('com.skein.former-manager', ['node'], {
    feature: 'former-managers',
    needsFeature: (value: string) => value === 'true',
    value: '`true`',
    meaning: 'It [counts as a manager](swarm-rules.md#former-managers) in constraints',
  }),
  unencrypted: label('com.skein.unencrypted', ['network driver'], {
    value: '`true`',
    meaning: 'The network is not [encrypted](../networking/networks.md#encryption) by default',
  }),
};

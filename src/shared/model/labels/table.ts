/**
 * Every label that Skein defines. The deployer's permissions, the features that a spec needs and the manual's tables
 * derive from it. After a change, run `UPDATE=1 npm test -- test/labels.test.ts`.
 *
 * Keys are stored: never change one.
 */
import { label } from './label.ts';
import { CLUSTER } from './cluster.ts';
import { HOST } from './host.ts';
import { NODES } from './nodes.ts';
import { OTHERS } from './others.ts';
import { SECRETS } from './secrets.ts';
import { SERVICES } from './services.ts';
import { SETTINGS } from './settings.ts';
import { TASKS } from './tasks.ts';
import { VOLUMES } from './volumes.ts';

/** Only an admin may set an undeclared label with this prefix. */
export const OWN_PREFIX = 'com.skein.';
/** The prefix of some records. It is not reserved, so any client may set them. */
const SHORT_PREFIX = 'skein.';

/** A label that Skein only passes on to other programs. Files put passwords into its value. */
export const isUserLabel = (key: string): boolean =>
  ![OWN_PREFIX, SHORT_PREFIX, 'com.docker.stack.'].some((prefix) => key.startsWith(prefix));

/** What all labels with a prefix need, including those of a newer version. */
const FAMILIES = {
  anyHost: label('com.skein.host.', ['container'], {
    suffix: 'NAME',
    feature: 'host-access',
    worker: NODES.hasHostAccess.key,
    meaning: 'Access to the host',
  }),
  anyHttps: label('com.skein.https.', ['cluster'], {
    suffix: 'NAME',
    feature: 'http-routes',
    meaning: 'A setting of the HTTPS proxy',
  }),
  anyVolume: label('com.skein.volume.', ['mount'], {
    suffix: 'NAME',
    feature: 'volumes',
    meaning: "A setting of the volume's record",
  }),
};

export const LABELS = {
  ...SETTINGS,
  ...HOST,
  ...SERVICES,
  ...TASKS,
  ...VOLUMES,
  ...SECRETS,
  ...NODES,
  ...CLUSTER,
  ...OTHERS,
  ...FAMILIES,
};

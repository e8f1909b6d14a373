/** The features whose jobs are simulated. A seed plays each of them in a world of its own. */
import { Alerts } from './alerts.ts';
import { backups } from './backups.ts';
import { Certificates } from './certificates.ts';
import { images } from './images.ts';
import { logins } from './logins.ts';
import type { NewJobScenario } from './scenario.ts';

export const FEATURES: Readonly<Record<string, NewJobScenario>> = {
  certificates: (setting) => new Certificates(setting),
  alerts: (setting) => new Alerts(setting),
  logins,
  images,
  backups,
};

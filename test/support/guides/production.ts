/** The production guide for a reader who starts there, and its two files. */
import assert from 'node:assert/strict';
import { readGuide } from './pages.ts';

export const [STEPS = ''] = readGuide('production').split('## 5. Update staging and CI');
export const CLUSTER_FILE: string = /^# cluster\.yaml\n[^`]+/m.exec(STEPS)?.[0] ?? assert.fail();
/** Without the list of stacks, as the page says for a reader who has no staging. */
export const COMPOSE_FILE: string = (
  /^# compose\.yaml\n[^`]+/m.exec(STEPS)?.[0] ?? assert.fail()
).replace(/^ {2}stacks: # leave out.*\n(?: {4}.*\n)+/m, '');

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { stackPolicyName } from '../../model/data/stack-policy.ts';
import { VolumeSettings } from '../../wire/gen/volume_records.ts';
import { stepText } from './steps.ts';

const textFor = (name: string): string =>
  stepText({ op: 'set-volume-settings', name, settings: VolumeSettings.create(), parts: [] });

test('a step that sets backups names its volume, or its stack', () => {
  assert.equal(textFor('erp_files'), 'set the copies and backups of volume erp_files');
  assert.equal(textFor(stackPolicyName('erp')), 'set the copies and backups of stack erp');
});

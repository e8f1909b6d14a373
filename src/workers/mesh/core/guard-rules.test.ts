import assert from 'node:assert/strict';
import { test } from 'node:test';
import { guardTable } from './guard-rules.ts';

test("[MSH19] the host's own bridges are exempt, and their names cannot change the rules", () => {
  const table = guardTable(['eth0', 'docker0', 'br-0123456789ab', 'br-lan', 'br-a"; drop']);
  assert.deepEqual(table.match(/iifname .*/g), [
    'iifname "br-a*" accept',
    'iifname "br-lan" accept',
    'iifname "br-*" counter drop',
    'iifname "docker0" counter drop',
    'iifname "docker_gwbridge" counter drop',
  ]);
});

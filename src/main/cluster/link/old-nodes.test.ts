import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { nodeVersion } from '../../../shared/model/nodes/node-version.ts';
import { Code, hasCode } from '../../../shared/rpc/errors.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { BUILD_VERSION } from '../../version.ts';
import { implement } from '../rpc/service.ts';
import { refusingOldNodes } from './old-nodes.ts';

/** The calls that are refused to a node with this version. */
function refusedTo(version: string | undefined): string[] {
  const jobs = implement('VolumeJobs', { WatchJobs: () => undefined, ReportJobs: () => ({}) });
  const caller = { nodeId: 'n', organization: '', roles: [], remoteAddress: '', local: false };
  return refusingOldNodes(jobs, () => version).methods.flatMap(({ method, handler }) => {
    try {
      handler({}, { ...caller, forwardedBy: undefined }, {});
      return [];
    } catch (error) {
      assert.ok(hasCode(error, Code.FAILED_PRECONDITION));
      return method.path.split('/').slice(-1);
    }
  });
}

const versionWith = (type: string): string | undefined =>
  nodeVersion(Node.create({ description: { engine: { plugins: [{ type, name: 'docker' }] } } }));

test('[UPG12] a version before 0.8 gets no feed, also if it is too old to report its number', () => {
  for (const version of ['0.2.0', '0.7.0+85c98924', versionWith(FACTS.runtime)])
    assert.deepEqual(refusedTo(version), ['WatchJobs'], version);
});

test('[UPG12] later versions, development builds and Docker Engines get their feeds', () => {
  const later = ['0.8.0', '0.8.0-rc.1', '0.8.0+old', '0.10.0', '0.60.1', '1.0.6', '10.6.0'];
  for (const version of [...later, BUILD_VERSION, '0.0.0-dev', versionWith('Network')])
    assert.deepEqual(refusedTo(version), [], version);
});

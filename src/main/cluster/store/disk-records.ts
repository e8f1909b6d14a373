/** The stored marks of the nodes' disks. */
import { DiskRecord } from '../../../shared/wire/gen/disks.ts';
import { RecordKind } from './record-kind.ts';

export const DISK_RECORDS = new RecordKind('node-disk', DiskRecord, ({ nodeId }) => nodeId);

export const diskRecordId = (nodeId: string): string => `disk-${nodeId}`;

/**
 * The client process of the virtual IP benchmark. It runs each job that it receives, and replies
 * with the rate.
 */
import { connections, megabytes } from './clients.ts';

export type Job = {
  readonly work: 'connections' | 'MiB';
  readonly host: string;
  readonly port: number;
  readonly count: number;
};

async function run(job: Job): Promise<void> {
  const startMs = performance.now();
  const done = await (job.work === 'MiB'
    ? megabytes(job, job.count, 1)
    : connections(job, job.count));
  process.send?.((done * 1000) / (performance.now() - startMs));
}

process.on('message', (job: Job) => void run(job));
process.send?.('ready');

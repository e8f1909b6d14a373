/** The benchmarks of the suite, by name. */
import type { Bench } from './bench.ts';

export const BENCHES: Readonly<Record<string, () => Promise<{ readonly bench: Bench }>>> = {
  codecs: () => import('../codecs.ts'),
  lanes: () => import('../lanes.ts'),
  store: () => import('../store.ts'),
  log: () => import('../log.ts'),
  raft: () => import('../raft.ts'),
  placement: () => import('../placement.ts'),
  tasks: () => import('../tasks.ts'),
  plot: () => import('../plot.ts'),
  cluster: () => import('../cluster.ts'),
  sessions: () => import('../sessions.ts'),
  compare: () => import('../compare.ts'),
  regress: () => import('../regress.ts'),
  peers: () => import('../peers.ts'),
  'docker-api': () => import('../docker-api.ts'),
  problems: () => import('../problems.ts'),
  mesh: () => import('../mesh.ts'),
  edge: () => import('../edge.ts'),
  usage: () => import('../usage.ts'),
  metrics: () => import('../metrics.ts'),
  console: () => import('../console.ts'),
  commands: () => import('../commands.ts'),
  memory: () => import('../memory.ts'),
  volumes: () => import('../volumes.ts'),
  soak: () => import('../soak.ts'),
};

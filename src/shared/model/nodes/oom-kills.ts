/** Out-of-memory kills, as nodes report them to managers. */
export const OOM_KILLS = {
  /** That of SIGKILL. */
  exitCode: 137,
  /** After the last kill, so that one in the night is still listed in the morning. */
  listedMs: 86_400_000,
  /** For one node. */
  reportsMax: 100,
} as const;

/** `MemoryLow` of the units: about what each needs on a small host. More would only protect their page cache. */
export const PROTECTED_MIB = { daemon: 128, traffic: 64, docker: 64, containerd: 32 } as const;

/** `npm run chaos`: managers with simulated workers, or with `--real` whole hosts. See test/chaos/README.md. */
if (process.argv.includes('--real')) await import('./chaos/real.ts');
else await import('./chaos/managers.ts');

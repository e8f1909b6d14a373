/** `npm run chaos`: managers with simulated workers, or with `--real` whole hosts. See docs/contributing/chaos.md. */
if (process.argv.includes('--real')) await import('./chaos/real.ts');
else await import('./chaos/managers.ts');

/** How much of a container's log Docker keeps, unless the service or the engine decides that. */
export const LOG_ROTATION = { 'max-size': '10m', 'max-file': '3' } as const;

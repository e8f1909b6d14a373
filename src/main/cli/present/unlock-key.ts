/** The unlock key, with instructions. */
export const unlockKeyHelp = (key: string): string =>
  `${key}

To unlock a manager after a restart, run this command and enter the key:

    skein cluster unlock

Store the key away from the managers. Their data cannot be recovered without it.
`;

/** Only files that were installed here can be run, so the API cannot start any other program on a manager. */
export const programPath = (name: string): string =>
  `${process.env['SKEIN_DNS_PROGRAMS'] || '/etc/skein/dns'}/${name}`;

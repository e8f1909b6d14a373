/** The responses that a route's options send instead of a task. Pure. */
import { REFUSAL_HEADER } from '../../../shared/model/routes/route-options.ts';

const refusal = (
  option: string,
  status: number,
  text: string,
  more: Record<string, string> = {},
) => ({
  status,
  text,
  headers: { [REFUSAL_HEADER]: option, 'cache-control': 'no-store', ...more },
});

const MAINTENANCE_PAGE = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark">
<title>Down for maintenance</title>
<body style="font-family: system-ui; text-align: center; margin-top: 20vh">
<h1>Down for maintenance</h1>
<p>This site is temporarily unavailable. Please try again later.</p>
`;

export const REFUSALS = {
  maintenance: {
    ...refusal('maintenance', 503, 'the site is down for maintenance\n', {
      'content-type': 'text/html; charset=utf-8',
      'retry-after': '60',
    }),
    body: Buffer.from(MAINTENANCE_PAGE),
  },
  address: refusal('allow', 403, 'your address is not allowed\n'),
  password: refusal('auth', 401, 'a user name and password are required\n', {
    'www-authenticate': 'Basic realm="Restricted", charset="UTF-8"',
  }),
  busy: refusal('auth', 429, 'too many attempts to sign in\n', { 'retry-after': '10' }),
  /** A failure, so it has no `REFUSAL_HEADER`. */
  unchecked: { status: 503, text: 'access to this route cannot be checked\n' },
} as const;

/** Times in sentences, such as `19:06`. */

/** Local time to the minute, with the date unless it is today's. */
export function minuteText(ms: number, nowMs: number): string {
  const [date = '', time = ''] = localMinute(ms).split('T');
  return localMinute(nowMs).startsWith(date) ? time : `${date} ${time}`;
}

const localMinute = (ms: number): string =>
  new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 16);

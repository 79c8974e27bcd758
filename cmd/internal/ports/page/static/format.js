// This module formats values for display. A value that is null is unknown, and is shown as a dash.

const orDash = format => value => value === null || value === undefined ? '–' : format(+value);
const short = n => String(n < 100 ? +n.toPrecision(n < 10 ? 2 : 3) : Math.round(n));

export const duration = orDash(s => {
  if (s === 0) return '0 s';
  if (s < 1) return short(s * 1e3) + ' ms';
  if (s < 120) return short(s) + ' s';
  return s < 7200 ? Math.round(s / 60) + ' min' : s < 172800 ? Math.round(s / 3600) + ' h' : Math.round(s / 86400) + ' days';
});

export const bytes = orDash(n => {
  const units = ['B', 'kB', 'MB', 'GB', 'TB'];
  let i = 0;
  for (; n >= 1024 && i < units.length - 1; i++) n /= 1024;
  return (i && n < 10 ? n.toFixed(1) : Math.round(n)) + ' ' + units[i];
});

export const count = orDash(n => n.toLocaleString('en', {maximumFractionDigits: n < 1 ? 2 : n < 10 ? 1 : 0}));

export const percent = orDash(share => Math.round(share * 100) + '%');

export const plural = (n, noun) => `${count(n)} ${noun}${+n === 1 ? '' : 's'}`;

export const time = (date, withSeconds = true) =>
  date.toLocaleTimeString('en-GB', {hour: '2-digit', minute: '2-digit', second: withSeconds ? '2-digit' : undefined});

// dateAndTime omits the date if it is today.
export const dateAndTime = date => date.toDateString() === new Date().toDateString() ? time(date)
  : `${date.toLocaleDateString('en', {month: 'short', day: 'numeric'})} ${time(date)}`;

// sentence capitalizes a console message, unless it starts with a name such as pgherd or pool.size.
export const sentence = text => /^(pgherd|\w+[._]\w)/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1);

// withoutStepName removes the step's identifier, such as fix_config, from a progress message of a recovery.
export const withoutStepName = text => text.replace(/^(?!warning:)[a-z_]+: /, '');

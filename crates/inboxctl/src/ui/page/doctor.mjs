// The doctor's findings, at the end of the view "Now".

import { card, details, h, lookAgain, p, problem, row, sign, visible } from './dom.mjs';
import { when } from './words.mjs';

/** @import {Report} from './api.mjs' */

/** Returns whether a failed request has kept some checks from running. @param {Report | Error | undefined} report */
export const isIncomplete = (report) => report instanceof Error || Boolean(report?.errors.length);

/** @param {Report | Error} report @param {number} checkedAt */
export function doctor(report, checkedAt) {
  const heading = row(h('h2', {}, `What the doctor said on ${when(checkedAt)}`), lookAgain());
  if (report instanceof Error) return [heading, problem('The checks could not run', report)];
  const findings = report.findings.map(({ code, severity, subject, seen, why, fix }) =>
    details(
      `${code} ${subject}`,
      [sign(severity === 'note' ? 'unknown' : 'bad'), `${severity}, ${visible(subject)}: ${visible(seen)}`],
      p(visible(why)),
      h('pre', {}, visible(fix)),
    ),
  );
  const unchecked = report.not_checked.map((line) => h('li', {}, visible(line)));
  const rest = unchecked.length > 0 && details('not checked', 'Not checked', h('ul', {}, unchecked));
  const errors = report.errors.map((error) => problem('Some checks could not run', error));
  const isHealthy = findings.length + errors.length === 0;
  return [heading, card('', errors, findings, isHealthy && p(sign('good'), 'No problems were found.'), rest)];
}

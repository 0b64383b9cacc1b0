/** Constructors of findings, one for each severity. */
import type { ArchipelagoError } from '../../base/index.ts';
import type { CheckName, Finding } from '../../gateway/cli/health/doctor.ts';

const ofSeverity =
  (severity: Finding['severity']) =>
  (check: CheckName, finding: string, reason: string, remedy: string): Finding => ({
    check,
    severity,
    finding,
    reason,
    remedy,
  });

export const error = ofSeverity('error');
export const warning = ofSeverity('warning');
export const note = ofSeverity('note');

/** `subject` names the unchecked item and starts the sentence. */
export function unchecked(check: CheckName, subject: string, reason: string, remedy: string): Finding {
  return { check, severity: 'unchecked', finding: `${subject} could not be checked.`, reason, remedy };
}

/** Formats an error's message or hint as a sentence. */
export function sentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

export function remedyOf(cause: ArchipelagoError, otherwise: string): string {
  return cause.hint === null ? otherwise : sentence(cause.hint);
}

export function octal(mode: number): string {
  return (mode & 0o777).toString(8).padStart(4, '0');
}

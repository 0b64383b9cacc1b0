/** Constructors of findings, one for each severity. */
import type { CheckName, Finding } from '../../api/host/doctor.ts';
import type { ArchipelagoError } from '../../base/index.ts';

export const AS_NODE_USER = "Run this command as root or as the node's user.";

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

/** Lays out a health message, which a node sends as one text. The parts are only for display. */
export function splitMessage(message: string): [finding: string, consequence: string] {
  const [finding = message, ...rest] = message.split(/(?<=\.) (?=[A-Z])/);
  return [finding, rest.join(' ')];
}

export function remedyOf(cause: ArchipelagoError, otherwise: string): string {
  return cause.hint === null ? otherwise : sentence(cause.hint);
}

export function octal(mode: number): string {
  return (mode & 0o777).toString(8).padStart(4, '0');
}

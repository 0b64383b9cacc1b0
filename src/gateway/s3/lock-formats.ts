/** The headers and documents of object lock. */
import * as core from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { S3Error } from './errors.ts';
import { headerOf, type S3Request } from './request.ts';
import { malformed, type XmlElement } from './xml-input.ts';
import { isoTime } from './xml-output.ts';

const MODE = 'x-amz-object-lock-mode';
const UNTIL = 'x-amz-object-lock-retain-until-date';
const LEGAL_HOLD = 'x-amz-object-lock-legal-hold';
const TIMESTAMP = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)$/;
/** Clients cannot parse a later time. */
const LAST_MS = Date.UTC(10_000, 0, 1) - 1;

type LockRequest = Pick<S3Request, 'headers' | 'core'>;
/** An invalid value has another error code in a header than in a document. */
type Invalid = (message: string) => S3Error;

const invalidArgument: Invalid = (message) => new S3Error('InvalidArgument', message);

/** Parses a time of RFC 3339 to whole milliseconds. Returns null if it is invalid. */
export function parseTimestamp(text: string): number | null {
  const [, local = '', fraction = '', zone] = TIMESTAMP.exec(text) ?? [];
  const ms = Date.parse(`${local}.${fraction.padEnd(3, '0').slice(0, 3)}${zone}`);
  // `Date` takes 30 February for a day in March.
  return zone !== undefined && ms <= LAST_MS && isoTime(Date.parse(`${local}Z`)).startsWith(local) ? ms : null;
}

function parseMode(text: string, invalid: Invalid): core.Retention['mode'] {
  if (text !== 'GOVERNANCE' && text !== 'COMPLIANCE') throw invalid('The mode must be GOVERNANCE or COMPLIANCE.');
  return text;
}

function retentionOf(
  request: LockRequest,
  mode: string | undefined,
  until: string | undefined,
  invalid: Invalid,
): core.Retention | null {
  if (mode === undefined && until === undefined) return null;
  if (mode === undefined || until === undefined) throw invalid('A retention needs both a mode and a date.');
  const untilMs = parseTimestamp(until);
  if (untilMs === null) throw invalid('The date of a retention must have the form 2030-01-31T12:00:00Z.');
  const retention = { mode: parseMode(mode, invalid), untilMs };
  if (untilMs <= request.core.clock.wallMs()) throw invalidArgument('A retention must end in the future.');
  return retention;
}

function isOn(status: string, invalid: Invalid): boolean {
  if (status !== 'ON' && status !== 'OFF') throw invalid('The status of a legal hold must be ON or OFF.');
  return status === 'ON';
}

function flagOf(request: LockRequest, name: string): boolean {
  const value = headerOf(request, name)?.toLowerCase() || 'false';
  if (value !== 'true' && value !== 'false') throw invalidArgument(`${name} must be true or false.`);
  return value === 'true';
}

export const requestsBypass = (request: LockRequest): boolean => flagOf(request, 'x-amz-bypass-governance-retention');

/** Returns the settings of a new bucket. */
export function lockSettingsOf(request: LockRequest): Pick<core.BucketSettings, 'lock' | 'isVersioning'> {
  return flagOf(request, 'x-amz-bucket-object-lock-enabled') ? { lock: {}, isVersioning: true } : {};
}

/** Returns the lock that a request gives its new object, or null. */
export function parseLockHeaders(request: LockRequest): core.ObjectAttributes | null {
  const retention = retentionOf(
    request,
    headerOf(request, MODE) || undefined,
    headerOf(request, UNTIL) || undefined,
    invalidArgument,
  );
  const hasLegalHold = isOn(headerOf(request, LEGAL_HOLD) || 'OFF', invalidArgument);
  return retention || hasLegalHold ? { ...(retention && { retention }), ...(hasLegalHold && { hasLegalHold }) } : null;
}

/** Returns the headers of a download, as far as its client may read the lock. */
export function lockHeaders(context: core.RequestContext, attributes: core.ObjectAttributes): HttpResponse['headers'] {
  const { retention, hasLegalHold } = attributes;
  const mayRead = (permission: core.Permission) => core.isAllowed(context, 'administer', permission);
  return {
    ...(retention &&
      mayRead('s3:GetObjectRetention') && { [MODE]: retention.mode, [UNTIL]: isoTime(retention.untilMs) }),
    ...(hasLegalHold && mayRead('s3:GetObjectLegalHold') && { [LEGAL_HOLD]: 'ON' }),
  };
}

/** An empty element removes the retention. */
export function parseRetention(request: LockRequest, retention: XmlElement): core.Retention | null {
  retention.only('Mode', 'RetainUntilDate');
  return retentionOf(request, retention.textOf('Mode'), retention.textOf('RetainUntilDate'), malformed);
}

export const parseLegalHold = (hold: XmlElement): boolean =>
  isOn(hold.only('Status').requiredText('Status'), malformed);

export function parseLockConfiguration(configuration: XmlElement): core.LockConfiguration {
  if (configuration.only('ObjectLockEnabled', 'Rule').textOf('ObjectLockEnabled') !== 'Enabled')
    throw malformed('ObjectLockEnabled must be Enabled: object lock cannot be switched off.');
  const rule = configuration.optional('Rule')?.only('DefaultRetention').required('DefaultRetention');
  if (rule === undefined) return {};
  const mode = parseMode(rule.only('Mode', 'Days', 'Years').requiredText('Mode'), malformed);
  const [days, years] = [rule.textOf('Days'), rule.textOf('Years')];
  const text = days ?? years ?? '';
  if ((days !== undefined && years !== undefined) || !/^-?\d+$/.test(text))
    throw malformed('DefaultRetention must have a number of either Days or Years.');
  const [unit, count] = [days === undefined ? 'years' : 'days', Number(text)] as const;
  if (count < 1 || count > core.MAX_RETENTION[unit])
    throw new S3Error('InvalidRetentionPeriod', `A default retention has 1 to ${core.MAX_RETENTION[unit]} ${unit}.`);
  return { defaultRetention: { mode, unit, count } };
}

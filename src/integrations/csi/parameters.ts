/** Parses the parameters of a StorageClass. All are validated here: a later refusal would leave a volume behind. */
import { status } from '@grpc/grpc-js';
import { parseOrigin } from '../../api/client/clone-origin.ts';
import { LIMIT_OPTIONS } from '../../api/text/io-limits.ts';
import { labelKeyProblem, labelValueProblem, refuseProblem, reservedPrefixOf } from '../../base/index.ts';
import { StatusError } from './errors.ts';
import { parseInitialLimits } from './io-limits.ts';
import { parseClass } from './storage-classes.ts';

const PARAMETERS = ['account', 'class', 'labels', 'origin', 'originFormat', ...LIMIT_OPTIONS];
const KUBERNETES_PREFIX = 'csi.storage.k8s.io/';
/** A volume has at most 64 labels, including those of the driver. */
const MAX_LABELS = 56;

const invalid = (message: string) => new StatusError(status.INVALID_ARGUMENT, message);

export function parseParameters(parameters: Record<string, string>, mutableParameters: Record<string, string>) {
  refuseUnknown(parameters, PARAMETERS);
  return {
    account: parameters.account,
    className: parseClass(parameters),
    limits: parseInitialLimits(parameters, mutableParameters),
    labels: parseLabels(parameters.labels ?? ''),
    origin: parseOrigin(parameters.origin, parameters.originFormat),
  };
}

/** The sidecars add parameters of their own to those of a class. */
export function refuseUnknown(parameters: Record<string, string>, known: readonly string[] = []): void {
  const unknown = Object.keys(parameters).filter((key) => !known.includes(key) && !key.startsWith(KUBERNETES_PREFIX));
  if (unknown.length > 0) throw invalid(`unknown parameter ${unknown.join(', ')}`);
}

/** The Ganeti provider has the same syntax. */
function parseLabels(text: string): Record<string, string> {
  const labels = new Map<string, string>();
  for (const entry of text.split(/[,;]/).filter((each) => each.trim() !== '')) {
    const [key = '', value] = entry.split(/=(.*)/s).map((part) => part.trim());
    const subject = `label ${JSON.stringify(key)} in parameter labels`;
    if (value === undefined) throw invalid(`${subject} has no value; use the form KEY=VALUE,KEY=VALUE`);
    refuseProblem(subject, labelKeyProblem(key));
    refuseProblem(`the value of ${subject}`, labelValueProblem(value));
    const prefix = reservedPrefixOf(key);
    if (prefix !== undefined) throw invalid(`${subject} is reserved; choose a key that does not start with ${prefix}`);
    if (labels.has(key)) throw invalid(`${subject} is given twice`);
    labels.set(key, value);
  }
  if (labels.size > MAX_LABELS) throw invalid(`parameter labels has ${labels.size} labels; the limit is ${MAX_LABELS}`);
  return Object.fromEntries(labels);
}

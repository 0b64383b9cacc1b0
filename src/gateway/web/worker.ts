/** Starts the workers of a bundle. The content security policy must have `trusted-types worker`. */

interface Policy {
  createScriptURL(name: string): string;
}

const { trustedTypes } = globalThis as { trustedTypes?: { createPolicy(name: string, rules: Policy): Policy } };
const rules: Policy = { createScriptURL: (name) => new URL(`${encodeURIComponent(name)}.js`, import.meta.url).href };
const policy = trustedTypes?.createPolicy('worker', rules) ?? rules;

/** `name` is that of the worker's source file, without its folder and extension. */
export function startWorker(name: `${string}-worker`): Worker {
  return new Worker(policy.createScriptURL(name), { type: 'module' });
}

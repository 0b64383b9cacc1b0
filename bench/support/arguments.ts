export function parsePositive(option: string, text: string): number {
  if (!(Number(text) > 0)) throw new Error(`--${option} must be a positive number, not '${text}'`);
  return Number(text);
}

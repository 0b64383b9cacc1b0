/** The possible values of a register after commands with unknown outcomes. */
import { expect, it } from 'vitest';
import { Register } from '../../chaos/process/register.ts';

it('allows one late write per attempt with an unknown outcome', () => {
  const register = new Register<string | null>('a');
  register.unknown(null);
  register.unknown(null);
  expect(register.observe(null)).toBe(true);
  register.acknowledged('b');
  // The second removal.
  expect(register.observe(null)).toBe(true);
  register.acknowledged('c');
  expect(register.observe(null)).toBe(false);
  expect(register.observe('a')).toBe(false);
});

it('keeps its value once no attempt is pending', () => {
  const register = new Register<string>('a');
  register.unknown('b');
  expect(register.observe('a')).toBe(true);
  register.settle();
  expect(register.observe('b')).toBe(false);
  expect(register.isSettled).toBe(true);
});

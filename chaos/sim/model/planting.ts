/** Plants a bug by replacing a method of the product for one run. */
import type { PlantedBug } from '../scenario.ts';

export interface ModelBug extends PlantedBug {
  /** Returns the function that restores the product. */
  plant(): () => void;
}

/** `original` is the method as a value, so that private methods keep their types. */
export function replace<Target extends object, Method extends (...parameters: never[]) => unknown>(
  target: Target,
  original: Method,
  wrong: (this: Target, original: Method, ...parameters: Parameters<Method>) => ReturnType<Method>,
): () => void {
  const name = Object.getOwnPropertyNames(target).find(
    (key) => Object.getOwnPropertyDescriptor(target, key)!.value === original,
  )!;
  Reflect.set(target, name, function (this: Target, ...parameters: Parameters<Method>) {
    return wrong.call(this, original.bind(this) as Method, ...parameters);
  });
  return () => Reflect.set(target, name, original);
}

/** Formats a byte count in the largest unit that fits. */
const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/** Formats a size in binary units, as used for disks and quotas. */
export function sizeText(bytes: number, numberText: (value: number) => string = rounded): string {
  const step = bytes < 1 ? 0 : Math.min(units.length - 1, Math.floor(Math.log2(bytes) / 10));
  return `${numberText(bytes / 1024 ** step)} ${units[step]}`;
}

function rounded(value: number): string {
  return String(Math.round(value * 10) / 10);
}

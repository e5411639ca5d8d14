/** SHA-256 of a text, in hexadecimal. It loads `node:crypto` on first use, which keeps startup short. */

export function sha256Hex(text: string): string {
  return process.getBuiltinModule('node:crypto').createHash('sha256').update(text).digest('hex');
}

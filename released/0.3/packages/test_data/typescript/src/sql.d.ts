// The build turns a file of SQL into its text.
declare module '*.sql' {
  const text: string;
  export default text;
}

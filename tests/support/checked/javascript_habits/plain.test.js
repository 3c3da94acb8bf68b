test("that no rerun needs", () => {
  expect("plain").toMatchSnapshot();
});
